/** Many transactions on one key, counted on virtual time. */
import { expect, it } from 'vitest';
import type { Client } from '../../../../client/index.ts';
import { Bottleneck } from '../../bottleneck.ts';
import { advanceExactly } from '../../fixture-internals.ts';
import { startWithClients } from '../../fixture.ts';

/** Starts concurrent increments, and returns how many succeed. `work` runs between the read and the commit. */
async function increment(client: Client, calls: number, work?: () => unknown, options = {}): Promise<number> {
  const call = () =>
    client.transact(
      async (tx) => {
        const entry = await tx.get('k');
        await work?.();
        tx.put('k', String(Number(entry?.text() ?? 0) + 1));
      },
      { timeout: 5_000, sharedBackoff: true, ...options },
    );
  const results = await Promise.allSettled(Array.from({ length: calls }, call));
  return results.filter(({ status }) => status === 'fulfilled').length;
}

/** Starts a client whose requests take longer than those of another writer. A busy cluster is slow at first. */
async function startBesideWriter({ isBusy = true } = {}) {
  const { cluster, other, sleep } = await startWithClients();
  const link = new Bottleneck(cluster, 1_000_000);
  const client = await link.connect('far', { namespace: 'app/' });
  // An earlier timeout must not affect later calls.
  await cluster.advanceUntil(increment(client, 1, () => other.kv.put('k', '0'), { timeout: 500 }));
  link.latencyMs = isBusy ? 100 : 5;
  void sleep(150).then(() => (link.latencyMs = 5));
  return { cluster, client, sleep, overwrite: () => other.kv.put('k', '0') };
}

it('the transactions of 50 clients leave a busy cluster time for commits', async () => {
  const { cluster, other } = await startWithClients();
  const link = new Bottleneck(cluster, 1_500);
  const clients: Client[] = [];
  for (let index = 0; index < 50; index += 1) clients.push(await link.connect(`c${index}`, { namespace: 'app/' }));
  let attempts = 0;
  const running = clients.map((client) => increment(client, 20, () => (attempts += 1)));
  const commits = (await cluster.advanceUntil(Promise.all(running))).reduce((sum, count) => sum + count);
  expect(attempts / commits).toBeLessThan(6);
  expect(commits).toBeGreaterThan(500);
  expect(Number((await other.kv.get('k'))?.text())).toBeGreaterThanOrEqual(commits);
});

it('a shared backoff saves attempts, and does not delay kv.update', async () => {
  const { cluster, client, overwrite } = await startBesideWriter();
  let attempts = 0;
  const running = increment(client, 20, () => ((attempts += 1), overwrite()));
  await advanceExactly(cluster, 1_000);
  attempts = 0;
  for (let call = 0; call < 10; call += 1) {
    await cluster.advanceUntil(client.kv.update('k', () => '0', { timeout: 300 }));
    await advanceExactly(cluster, 200);
  }
  expect(attempts).toBeLessThan(15);
  expect(await cluster.advanceUntil(running)).toBe(0);
});

it.each([
  { when: 'by default', isBusy: true, options: { sharedBackoff: undefined } },
  { when: 'on an idle cluster', isBusy: false, options: {} },
  { when: 'while there is enough time', isBusy: true, options: { timeout: 120_000 } },
])('transactions share no backoff $when', async ({ isBusy, options }) => {
  const { cluster, client, overwrite } = await startBesideWriter({ isBusy });
  let attempts = 0;
  const running = increment(client, 20, () => (attempts += 1) < 55 && overwrite(), options);
  expect(await cluster.advanceUntil(running, { timeLimit: 4_000 })).toBe(20);
});

it('the conflicts of slow functions cause no shared backoff', async () => {
  const { cluster, client, sleep, overwrite } = await startBesideWriter();
  let attempts = 0;
  await cluster.advanceUntil(increment(client, 20, () => ((attempts += 1), overwrite().then(() => sleep(100)))));
  expect(attempts).toBeGreaterThan(60);
});

it('transact rejects a sharedBackoff that is no boolean', async () => {
  const { client } = await startWithClients();
  const call = client.transact(() => expect.unreachable(), { sharedBackoff: 'yes' as never });
  await expect(call).rejects.toThrow(/INVALID_ARGUMENT.*sharedBackoff.*yes/);
  await expect(client.transact(() => 1, { sharedBackoff: null as never })).rejects.toThrow('true or false, not null');
});
