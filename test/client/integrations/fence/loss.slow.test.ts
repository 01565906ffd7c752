/** Tests how `fenced` reacts to the fate of real grants, in virtual time. */
import { describe, expect, it, vi } from 'vitest';
import type { Client } from '../../../../client/index.ts';
import { fenced, type FencingGrant } from '../../../../client/integrations/fence/index.ts';
import { silentLogger } from '../../../../client/lib/logger.ts';
import { startCluster, startWithClients, waitFor } from '../../fixture.ts';
import { runOneItem } from '../../recipes/contract/worker-rows.ts';

/** Returns the first words of a query. One that ends with a ROLLBACK counts as that statement. */
const kindOf = (text: string): string => (text.endsWith('ROLLBACK') ? 'ROLLBACK' : (/\w+( TO)?/.exec(text)?.[0] ?? ''));

/** Queues statements as `pg` does. The step `blocked` waits for `unblock`. */
function fakePool(blocked = 'body', canEnd = true) {
  const events: string[] = [];
  const gate = Promise.withResolvers<void>();
  const step = async (event: string): Promise<void> => {
    events.push(event);
    if (event === blocked) await gate.promise;
  };
  const release = (destroy?: boolean): void => void events.push(destroy ? 'destroy' : 'release');
  let queue = Promise.resolve();
  const connection = {
    on: () => undefined,
    removeListener: () => undefined,
    release,
    ...(canEnd && { end: () => undefined }),
    query(text: string) {
      queue = queue.then(() => step(kindOf(text)));
      return queue.then(() => ({ rows: [{}], command: '' }));
    },
  };
  const pool = { totalCount: 1, connect: () => step('connect').then(() => connection) };
  const write = (grant: FencingGrant): Promise<unknown> =>
    fenced(pool, { name: 'n', grant }, (tx) => step('body').then(() => tx.query('UPDATE'))).then(
      () => events.push('committed'),
      (error: { code: string }) => events.push(error.code),
    );
  return {
    write,
    unblock: () => gate.resolve(),
    isBlocked: () => events.includes(blocked),
    later: () => events.slice(events.indexOf(blocked) + 1),
  };
}

type Hold = (client: Client, work: (grant: FencingGrant) => Promise<unknown>) => Promise<unknown>;
const HOLDERS: Record<string, Hold> = {
  lock: (client, work) => client.locks.request('m', work),
  term: (client, work) =>
    client.election('e').lead(async (term) => {
      await work(term);
    }),
  'cron run': (client, work) => client.cron('c', { rule: '* * * * *', timezone: 'UTC' }, work),
  partition: (client, work) => client.partitions('p', { count: 1 }).run(work),
  item: runOneItem,
  'copy of a lock': (client, work) =>
    client.mutex('m').run((lock) => {
      const copy = { token: lock.token, signal: lock.signal, assertHeld: () => lock.assertHeld() };
      return work(copy);
    }),
};

describe.each(Object.entries(HOLDERS))('fenced with a %s', (_kind, hold) => {
  async function enter() {
    const { cluster, client } = await startWithClients({ startsAt: new Date(55_000) });
    const pool = fakePool();
    hold(client, pool.write).catch(() => undefined);
    await waitFor(cluster, pool.isBlocked);
    return { cluster, client, pool };
  }

  it('rolls back at the loss, and rejects only after its callback', async () => {
    const { cluster, client, pool } = await enter();
    cluster.isolate(client);
    await cluster.advance(30_000);
    expect(pool.later()).toEqual(['ROLLBACK TO', 'destroy']);
    pool.unblock();
    await cluster.advance(1);
    expect(pool.later()).toEqual(['ROLLBACK TO', 'destroy', 'GRANT_LOST']);
  });

  it('commits while the client closes', async () => {
    const { cluster, client, pool } = await enter();
    const closing = client.close();
    await cluster.advance(500);
    pool.unblock();
    await cluster.advanceUntil(closing);
    expect(pool.later()).toContain('committed');
  });

  it('rolls back if the timeout of close passes', async () => {
    const { cluster, client, pool } = await enter();
    await cluster.advanceUntil(client.close({ timeout: 1_000 }));
    expect(pool.later()).toEqual(['ROLLBACK TO', 'destroy']);
  });
});

describe('fenced in an outage', () => {
  it.each([
    { step: 'connect', outageGrace: 0, before: ['GRANT_LOST'], after: ['release'] },
    { step: 'BEGIN', outageGrace: 0, before: ['GRANT_LOST'], after: ['ROLLBACK', 'release'] },
    { step: 'INSERT', outageGrace: 0, before: ['GRANT_LOST'], after: ['SELECT', 'ROLLBACK', 'release'] },
    { step: 'UPDATE', outageGrace: 0, before: [], after: ['ROLLBACK TO', 'destroy', 'GRANT_LOST'] },
    { step: 'RELEASE', outageGrace: 0, before: [], after: ['release', 'committed'] },
    { step: 'body', outageGrace: 60_000, before: [], after: ['UPDATE', 'RELEASE', 'release', 'committed'] },
  ])('ends once if $step is slow, with outageGrace $outageGrace', async ({ step, outageGrace, before, after }) => {
    const cluster = await startCluster();
    const warn = vi.fn<(message: string) => void>();
    const client = await cluster.connect('client', { logger: { ...silentLogger, warn } });
    const pool = fakePool(step);
    void pool.write(await client.mutex('m').acquire({ outageGrace }));
    cluster.isolate(client);
    await cluster.advance(30_000);
    expect(pool.later()).toEqual(before);
    pool.unblock();
    await cluster.advance(1);
    expect(pool.later()).toEqual([...before, ...after]);
    expect(warn.mock.calls.join().includes('has waited')).toBe(['BEGIN', 'INSERT'].includes(step));
  });
});

describe('fenced on a connection without end', () => {
  it('frees the fence at the loss, and keeps the transaction open until the callback ends', async () => {
    const { cluster, client } = await startWithClients();
    const pool = fakePool('body', false);
    void pool.write(await client.mutex('m').acquire());
    cluster.isolate(client);
    await cluster.advance(30_000);
    expect(pool.later()).toEqual(['ROLLBACK TO']);
    pool.unblock();
    await cluster.advance(1);
    expect(pool.later()).toEqual(['ROLLBACK TO', 'ROLLBACK', 'release', 'GRANT_LOST']);
  });
});
