/** Interrupts a relay at one of its steps, in a workload that passes through all of them. */
import type { Pool } from 'pg';
import { expect, vi } from 'vitest';
import { type Client, type Lease, QuorateError, type Txn } from '../../../../client/index.ts';
import type { PgConnection, PgPool } from '../../../../client/integrations/fence/index.ts';
import { outbox } from '../../../../client/integrations/outbox/index.ts';
import { type Fixture, range } from './fixture.ts';

/** The first pattern that matches names a query. */
const QUERIES = {
  bind: /INSERT INTO quorate_outbox_binding/,
  'take over': /SET epoch/,
  sweep: /AND seq < /,
  'read pending': /SELECT FROM quorate_outbox_holds LIMIT 1/,
  'find holds': /SELECT name FROM/,
  hold: /INSERT INTO quorate_outbox_holds/,
  'join hold': /error = NULL/,
  'replace held': /DELETE FROM quorate_outbox WHERE held_by/,
  'find due holds': /retry_at <= now/,
  'read held': /earlier_bytes/,
  'end retry': /SET seq = coalesce/,
  'count held': /count\(\*\)/,
  delete: /DELETE FROM quorate_outbox WHERE id/,
} as const;

export type Step = keyof typeof QUERIES | 'read record' | 'commit' | 'commit held' | 'delete held';
export const STEPS = [
  ...Object.keys(QUERIES),
  'read record',
  'commit',
  'commit held',
  'delete held',
] as readonly Step[];

/** Runs instead of a step, which `send` performs. */
export type Interceptor = <Result>(step: Step, send: () => Promise<Result>) => Promise<Result>;

/** Passes the relay's requests on `client`, and those on the returned pool, through `intercept`. */
export function intercepted(client: Client, pool: Pool, intercept: Interceptor): PgPool {
  let isRetrying = false;
  const get = client.kv.get.bind(client.kv);
  client.kv.get = (key, options) =>
    String(key).startsWith('quorate-outbox/') ? intercept('read record', () => get(key, options)) : get(key, options);
  const wrap = (txn: Txn): Txn =>
    new Proxy(txn, {
      get:
        (target, method: 'if' | 'commit') =>
        (...args: []) =>
          method === 'commit'
            ? intercept(isRetrying ? 'commit held' : 'commit', () => target.commit(...args))
            : wrap(target[method](...args)),
    });
  const txn = client.txn.bind(client);
  client.txn = () => wrap(txn());
  const query = (text: string): ReturnType<PgConnection['query']> => {
    const step = Object.entries(QUERIES).find(([, pattern]) => pattern.test(text))?.[0] as Step;
    if (step === 'read held' || step === 'read pending') isRetrying = step === 'read held';
    return intercept(step === 'delete' && isRetrying ? 'delete held' : step, () => pool.query(text));
  };
  const idle = (): void => undefined;
  return { connect: () => Promise.resolve({ query, on: idle, removeListener: idle, release: idle }) };
}

/** Gives the client an election of its own, so that it leads beside every other relay. */
export function alwaysLeading(client: Client, name: string): Client {
  const election = client.election.bind(client);
  client.election = () => election(name);
  return client;
}

/**
 * - `kill`: the relay never continues, and a successor is elected.
 * - `pause`: the relay loses its term, and continues when its successor has finished.
 * - `rival`: the same, but the relay keeps its term.
 * - `lost response`: the step fails. Before the step, its request is delayed until the relay has finished without it.
 */
export const FAULTS = ['kill', 'pause', 'rival', 'lost response'] as const;

export interface Interruption {
  readonly fault: (typeof FAULTS)[number];
  readonly when: 'before' | 'after';
  readonly step: Step;
}

/** Asserts that every row takes effect once and in order. */
export async function expectExactlyOnce(fixture: Fixture, { fault, when, step }: Interruption): Promise<void> {
  const { client, pool, resources } = fixture;
  const queue = client.queue('jobs', { maxGroupDepth: 3 });
  const tx = await fixture.begin();
  const write = async (from: number, to: number): Promise<void> => {
    for (const n of range(to - from, from)) {
      await outbox(tx).add(queue, n, { group: 'full' });
      await outbox(tx).put('key', String(n));
    }
  };
  await write(0, 5);
  await tx.query(`SELECT quorate_schedule('reports', 'acme', '{"every": 1}', '1'); COMMIT`);
  await fixture.addJobs('jobs', 0, 299, "'free'");

  const victim = await fixture.newClient();
  const grants = vi.spyOn(victim.lease, 'grant');
  const reached = Promise.withResolvers<void>();
  const resumed = Promise.withResolvers<void>();
  let state: 'waiting' | 'interrupted' | 'continued' = 'waiting';
  let late: Promise<unknown> | undefined;
  const intercept: Interceptor = async (current, send) => {
    if (state === 'interrupted' && late === undefined && current !== step) state = 'continued';
    if (current !== step || state !== 'waiting') return send();
    // A refused batch has no effect that a fault could repeat.
    const result = when === 'after' ? Promise.resolve(await send()) : undefined;
    state = 'interrupted';
    reached.resolve();
    if (fault === 'kill') return new Promise<never>(() => undefined);
    const finishing = resumed.promise.then(() => result ?? send());
    late = finishing.catch(() => undefined).then(() => (late = undefined));
    if (fault === 'lost response') throw new QuorateError('DEADLINE_EXCEEDED', { outcome: 'unknown' });
    return finishing;
  };
  const first = fixture.relay(victim, intercepted(victim, pool, intercept));
  resources.defer(() => (fault === 'kill' ? victim.abandon() : resumed.resolve()));
  const replaced = reached.promise.then(async () => {
    if (fault === 'lost response') return undefined;
    if (fault === 'rival') return fixture.relay(alwaysLeading(await fixture.newClient(), 'rival'));
    for (const { value } of grants.mock.settledResults) await client.lease.revoke((value as Lease).id);
    return fixture.relay(await fixture.newClient());
  });

  await fixture.untilCount(0, 'held_by IS NULL');
  await write(5, 7);
  await tx.query(`SELECT quorate_schedule('reports', 'acme', '{"every": 60000}', '2')`);
  await fixture.untilCount(0, 'held_by IS NULL');
  const ofFullGroup: unknown[] = [];
  await expect
    .poll(async () => {
      await takeJobs(client, 'full', ofFullGroup);
      return [await fixture.count(), state === 'waiting'];
    })
    .toEqual([0, false]);
  const successor = await replaced;
  resumed.resolve();
  await late;
  if (fault === 'rival') await expect.poll(() => state).toBe('continued');
  await successor?.stop();
  if (fault !== 'kill') await first.stop();

  expect(await takeJobs(client, 'full', ofFullGroup)).toEqual(range(7));
  expect(await takeJobs(client, 'free', [])).toEqual(range(300));
  const key = await client.kv.get('key');
  expect([key?.text(), key?.version]).toEqual(['6', 7]);
  expect(await Array.fromAsync(client.queue('reports').schedules())).toMatchObject([{ id: 'acme', value: 2 }]);
  expect(await fixture.count()).toBe(0);
}

/** Removes the jobs of a group from the queue `jobs`, and appends their values to `taken` in the order of their arrival. */
async function takeJobs(client: Client, group: string, taken: unknown[]): Promise<unknown[]> {
  const { entries } = await client.kv.list({ prefix: 'queue/jobs/' });
  const jobs = entries.filter((kv) => kv.text().startsWith(`{"group":"${group}"`));
  for (const kv of jobs.toSorted((a, b) => a.createRevision - b.createRevision)) {
    taken.push(Number(kv.text().split('\n')[1]));
    if (group === 'full') await client.kv.delete(kv.key);
  }
  return taken;
}
