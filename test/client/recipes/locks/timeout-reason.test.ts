import { describe, expect, it } from 'vitest';
import type { Client } from '../../../../client/index.ts';
import { aborted, errorOf, startCluster } from '../../fixture.ts';

type Run = (timeout: number) => Promise<unknown>;
const hold = ({ stopSignal }: { stopSignal: AbortSignal }) => aborted(stopSignal);

const RECIPES: Record<string, (client: Client) => Run> = {
  locks: (client) => (timeout) => client.locks.request('n', { timeout }, hold),
  mutex: (client) => (timeout) => client.mutex('n').run(hold, { timeout }),
  'cached mutex with waitForOwnLocks': (client) => {
    const mutex = client.mutex('n', { keepFor: 1_000 });
    return (timeout) => mutex.run(hold, { timeout });
  },
  multiLock: (client) => (timeout) => client.multiLock(['n', 'o']).run(hold, { timeout }),
  semaphore: (client) => (timeout) => client.semaphore('n', { permits: 1 }).run(hold, { timeout }),
  election: (client) => (timeout) => client.election('n').lead(hold, { timeout }),
  once: (client) => (timeout) => client.once('n', hold, { timeout }),
};

describe.each(Object.entries(RECIPES))('the timeout of %s', (name, create) => {
  it.each([
    { when: 'the lock is taken', timeout: 4_000, outageAt: undefined, timeoutReason: 'held' },
    { when: 'the cluster is away', timeout: 4_000, outageAt: 0, timeoutReason: 'unreachable' },
    { when: 'an outage begins during the wait', timeout: 4_000, outageAt: 500, timeoutReason: 'unreachable' },
    { when: 'an outage ends the lease', timeout: 15_000, outageAt: 500, timeoutReason: 'unreachable' },
  ])('has the reason $timeoutReason when $when', async ({ timeout, outageAt, timeoutReason }) => {
    const cluster = await startCluster();
    const client = await cluster.connect('client', { waitForOwnLocks: name.endsWith('waitForOwnLocks') });
    const run = create(client);
    run(Infinity).catch(() => undefined);
    await cluster.advance(100);
    if (outageAt === 0) cluster.isolate(client);
    const waiting = run(timeout);
    await cluster.advance(outageAt ?? 0);
    if (outageAt !== undefined) cluster.isolate(client);
    const error = await errorOf(cluster, waiting);
    expect(JSON.parse(JSON.stringify(error))).toMatchObject({ code: 'DEADLINE_EXCEEDED', timeoutReason });
    expect(error).not.toHaveProperty('detail', '');
  });
});
