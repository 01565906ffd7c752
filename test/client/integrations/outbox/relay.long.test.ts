import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { createOutbox } from '../../../../client/integrations/outbox/index.ts';
import { MaintenanceDefinition } from '../../../../proto/gen/etcd/maintenance.ts';
import { seededRandom } from '../../../../server/lib/random.ts';
import { FaultProxy } from '../../../harness/fault-proxy.ts';
import { freePort } from '../../../harness/ports.ts';
import { type RunningProcess, startProcess } from '../../../harness/process.ts';
import { fileWith } from '../../auth-fixture.ts';
import { compileProgram } from '../../compile-program.ts';
import { requireDatabase } from '../fence/databases.ts';
import { alwaysLeading, intercepted } from './faults.ts';
import { depthOf, type Fixture, openOutbox, range, usePostgres } from './fixture.ts';

/** Commits numbered jobs in four groups, with some rollbacks, until `work` has ended. Asserts that each runs once, in order. */
async function expectOrderDuring(
  fixture: Fixture,
  work: (untilProgress: () => Promise<void>) => Promise<void>,
): Promise<void> {
  const { client, pool, begin, consume, untilCount, untilIdle } = fixture;
  // Groups fill up often, so rows pass through holds.
  await pool.query('ALTER TABLE quorate_outbox ALTER max_group_depth SET DEFAULT 20, ALTER max_depth SET DEFAULT 50');
  await pool.query('CREATE TABLE counters AS SELECT n::text AS name, 0 AS next FROM generate_series(0, 3) AS n');
  const queue = client.queue('jobs');
  const runs = consume(queue, 4);
  const ran = (): number => Object.values(runs).reduce((sum, { length }) => sum + length, 0);
  let committed = 0;
  const ending = new AbortController();
  const write = async (writer: number): Promise<void> => {
    const tx = await begin('SELECT 1');
    const random = seededRandom(writer);
    while (!ending.signal.aborted) {
      await expect.poll(() => committed - ran() < 300 || ending.signal.aborted).toBe(true);
      const isKept = random.below(5) > 0;
      await tx.query(`BEGIN;
        WITH drawn AS (UPDATE counters SET next = next + 3 WHERE name = '${random.below(4)}' RETURNING *)
        SELECT quorate_add_job('jobs', n::text, name) FROM drawn, generate_series(next - 3, next - 1) AS n`);
      await tx.query(isKept ? 'COMMIT' : 'ROLLBACK');
      if (isKept) committed += 3;
    }
  };
  const writing = Promise.all(range(3, 1).map(write));
  try {
    await work(async () => {
      const before = ran();
      await expect.poll(ran).toBeGreaterThan(before + 100);
    });
  } finally {
    ending.abort();
    await writing;
  }
  await untilCount(0);
  await untilIdle(queue);
  const { rows } = await pool.query<{ name: string; next: number }>('TABLE counters');
  expect(runs).toEqual(Object.fromEntries(rows.map(({ name, next }) => [name, range(next)])));
}

describe.skipIf(!requireDatabase('postgres'))('relayOutbox', () => {
  const port = usePostgres();

  async function proxyTo({ resources }: Fixture, target: string): Promise<FaultProxy> {
    return resources.adopt(await FaultProxy.start(target), (proxy) => proxy.stop());
  }
  const portOf = ({ endpoint }: FaultProxy): number => Number(endpoint.split(':')[1]);

  it('keeps the order with two relays that both lead', async () => {
    const fixture = await openOutbox(port());
    for (const name of ['a', 'b']) fixture.relay(alwaysLeading(await fixture.newClient(), name));
    await expectOrderDuring(fixture, async (untilProgress) => {
      await expect.poll(() => fixture.logs.filter((line) => line.includes('resigns')).length).toBeGreaterThan(8);
      await untilProgress();
    });
  });

  it('keeps the order while its processes are killed and paused', async () => {
    const fixture = await openOutbox(port(), {});
    const { client, member, pool, schema, resources } = fixture;
    const program = compileProgram(join(import.meta.dirname, 'relay-program.ts'));
    const args = [program, member.clientUrls[0] ?? '', String(port()), schema];
    const start = async (): Promise<RunningProcess> =>
      resources.adopt(await startProcess({ command: process.execPath, args, logFile: fileWith('') }), async (one) => {
        one.signal('SIGKILL');
        await one.exited;
      });
    await expectOrderDuring(fixture, async (untilProgress) => {
      let active = await start();
      for (const signal of ['SIGKILL', 'SIGSTOP', 'SIGKILL', 'SIGSTOP'] as const) {
        await untilProgress();
        const { rows } = await pool.query<{ id: string }>('SELECT id FROM quorate_outbox_binding');
        const term = async () => (await client.election(`quorate-outbox/${rows[0]?.id}`).leader())?.term ?? 0;
        const [former, formerTerm] = [active, await term()];
        former.signal(signal);
        active = await start();
        await expect.poll(term).toBeGreaterThan(formerTerm);
        await untilProgress();
        former.signal('SIGCONT');
        await untilProgress();
        expect((await former.stop()).code, former.logTail()).toBe(signal === 'SIGSTOP' ? 0 : null);
      }
    });
  });

  it('outlasts broken connections and outages of both systems', async () => {
    // The client would otherwise bypass its proxy through the member's advertised address.
    const fixture = await openOutbox(port(), { 'advertise-client-urls': `http://127.0.0.1:${await freePort()}` });
    const toCluster = await proxyTo(fixture, new URL(fixture.member.clientUrls[0] ?? '').host);
    const toDatabase = await proxyTo(fixture, `127.0.0.1:${port()}`);
    const pool = fixture.newPool({ port: portOf(toDatabase) }).removeAllListeners('error');
    const client = await fixture.newClient({}, toCluster.endpoint);
    fixture.relay(client, pool);
    await expectOrderDuring(fixture, async (untilProgress) => {
      for (const proxy of [toCluster, toDatabase, toCluster, toDatabase]) {
        await untilProgress();
        proxy.dropsResponses = true;
        // Transactions commit during the outage.
        await expect.poll(() => fixture.count()).toBeGreaterThan(100);
        proxy.reject();
        proxy.dropsResponses = false;
        if (proxy === toDatabase) await expect.poll(() => pool.totalCount).toBe(0);
        else await expect.poll(() => client.state).not.toBe('connected');
        proxy.resume();
      }
    });
  });

  it('resigns if PostgreSQL does not respond', async () => {
    const fixture = await openOutbox(port());
    const { client, pool, logs, newClient, newPool, relay, untilCount } = fixture;
    const proxy = await proxyTo(fixture, `127.0.0.1:${port()}`);
    relay(await newClient(), newPool({ port: portOf(proxy) }));
    await pool.query("SELECT quorate_put('k', '1')");
    await untilCount(0);
    relay();
    proxy.hold('toMember', 'toClient');
    await pool.query("SELECT quorate_put('k', '2')");
    await untilCount(0);
    proxy.resume();
    expect(await client.kv.get('k')).toMatchObject({ version: 2 });
    expect(logs.join()).toContain('PostgreSQL has not responded within 10000 ms');
  });

  it('writes nothing while it is idle, and resolves when the client closes', async () => {
    const { client, pool, newClient, relay, untilCount } = await openOutbox(port());
    const own = await newClient();
    let polls = 0;
    const counting = intercepted(own, pool, (step, send) => ((polls += Number(step === 'read pending')), send()));
    const running = relay(own, counting);
    await pool.query("SELECT quorate_put('k', '')");
    await untilCount(0);
    const positions = async (): Promise<unknown> => [
      (await client.kv.list({ prefix: 'k' })).revision,
      (await pool.query('SELECT xmin::text, xmax::text FROM quorate_outbox_binding')).rows,
    ];
    const [before, pollsBefore] = [await positions(), polls];
    await expect.poll(() => polls).toBeGreaterThan(pollsBefore + 5);
    expect(await positions()).toEqual(before);
    await own.close();
    await expect(running.ended).resolves.toBeUndefined();
  });

  it('keeps its record apart from a feed under outbox/, and adds one listener to a shared pool', async () => {
    const { client, pool, relay, untilCount } = await openOutbox(port());
    const listeners = pool.listenerCount('error');
    const [stopped] = range(3).map(() => relay());
    await stopped?.stop();
    await pool.query("SELECT quorate_put('k', '')");
    await untilCount(0);
    expect([await client.kv.count({ prefix: 'outbox' }), pool.listenerCount('error')]).toEqual([0, listeners + 1]);
  });

  it('lets all rows wait while the store is full', async () => {
    const { client, pool, logs, count, relay, untilCount } = await openOutbox(port());
    relay();
    await pool.query("SELECT quorate_put('k', '1')");
    await untilCount(0);
    await client.admin.rpc.write(MaintenanceDefinition, 'alarm', { action: 1, alarm: 1, memberID: 1n });
    await pool.query("SELECT quorate_put('k', '2')");
    await expect.poll(() => logs.join()).toContain('NO_SPACE');
    expect(await count('held_by IS NULL')).toBe(1);
    await client.admin.alarms.disarm({ member: '1', type: 'noSpace' });
    await untilCount(0);
    expect(await client.kv.get('k')).toMatchObject({ version: 2 });
  });

  it('rejects a database without an outbox', async () => {
    const { client, newPool, relay } = await openOutbox(port());
    await expect(relay(client, newPool({ options: '' })).ended).rejects.toThrow(/INVALID_ARGUMENT.*createOutbox/);
  });

  it('serves only the namespace to which the outbox is bound', async () => {
    const { client, pool, newClient, relay, untilCount } = await openOutbox(port());
    const other = await newClient({ namespace: 'other/' });
    const first = relay();
    await pool.query("SELECT quorate_put('a', '')");
    await untilCount(0);
    await expect(relay(other).ended).rejects.toThrow('bound to the namespace "app/", and the client has "other/"');
    await pool.query("UPDATE quorate_outbox_binding SET namespace = 'other/'; SELECT quorate_put('b', '')");
    await expect(first.ended).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
    relay(other);
    await untilCount(0);
    const found = await Promise.all([client, other].flatMap(({ kv }) => [kv.get('a'), kv.get('b')]));
    expect(found.map((kv) => kv?.key)).toEqual(['a', undefined, undefined, 'b']);
  });

  it('treats a copy of a database as another outbox, without repeating the last batch', async () => {
    const { client, pool, newClient, newPool, relay, untilCount } = await openOutbox(port());
    const open = (database: string) => newPool({ database, options: '', maxUses: 1 });
    await pool.query('CREATE DATABASE original');
    const original = open('original');
    await createOutbox(original);
    await original.query("SELECT quorate_add_job('jobs', '0')");
    const victim = await newClient();
    const applied = Promise.withResolvers<void>();
    const stalling = intercepted(victim, original, (step, send) =>
      step === 'delete' ? new Promise(() => applied.resolve()) : send(),
    );
    const stalled = relay(victim, stalling);
    await applied.promise;
    await stalled.stop();
    for (const copy of ['copy', 'staging']) await pool.query(`CREATE DATABASE ${copy} TEMPLATE original`);
    const feeders = [open('copy'), original, pool];
    for (const feeder of feeders) {
      await feeder.query("SELECT quorate_add_job('jobs', '1')");
      relay(client, feeder);
      await untilCount(0, 'true', feeder);
    }
    expect(await depthOf(client, client.queue('jobs'))).toBe(4);
    const staging = open('staging');
    relay(await newClient({ namespace: 'staging/' }), staging);
    await untilCount(0, 'true', staging);
  });
});
