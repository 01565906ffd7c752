/** Tests concurrent updates of one key by real clients on a virtual clock. */
import { describe, expect, it } from 'vitest';
import type { Client, KeyValue } from '../../../client/index.js';
import { seededRandom } from '../../../server/lib/random.js';
import { SdkCluster } from '../sdk-cluster.js';

const addOne = (current: KeyValue | null): string => String(Number(current?.text() ?? 0) + 1);

async function started(): Promise<{ readonly cluster: SdkCluster; readonly client: Client }> {
  const cluster = new SdkCluster(1);
  await cluster.startAll();
  return { cluster, client: await cluster.connect() };
}

/** The tests use virtual time. The long timeout only allows for a busy machine. */
describe('concurrent kv.update calls on one key', { timeout: 120_000 }, () => {
  it('run one at a time within a client, so none has to retry', async () => {
    const { cluster, client } = await started();
    let calls = 0;
    const add = (current: KeyValue | null): string => {
      calls += 1;
      return addOne(current);
    };
    await cluster.run(Promise.all(Array.from({ length: 30 }, () => client.kv.update('sum', add))));
    expect((await cluster.run(client.kv.get('sum')))?.text()).toBe('30');
    expect(calls).toBe(30);
    await cluster.run(client.close());
  });

  it('all succeed when 30 clients compete', async () => {
    const { cluster, client } = await started();
    const clients = await Promise.all(
      Array.from({ length: 30 }, (_, index) => cluster.connect({ random: seededRandom(index) })),
    );
    await cluster.run(Promise.all(clients.map(({ kv }) => kv.update('sum', addOne))));
    expect((await cluster.run(client.kv.get('sum')))?.text()).toBe('30');
    await cluster.run(Promise.all([client, ...clients].map((each) => each.close())));
  });

  it('proceed after an update with a hanging callback times out', async () => {
    const { cluster, client } = await started();
    const stuck = client.kv.update('sum', () => new Promise<string>(() => undefined), { timeout: 1_000 });
    const next = client.kv.update('sum', addOne);
    await expect(cluster.run(stuck)).rejects.toMatchObject({ code: 'DEADLINE_EXCEEDED', outcome: 'notApplied' });
    expect(await cluster.run(next)).toMatchObject({ isWritten: true });
    await cluster.run(client.close());
  });

  it("do not deadlock when their callbacks update each other's keys", async () => {
    const { cluster, client } = await started();
    const { kv } = client;
    const both = (one: string, other: string): Promise<unknown> =>
      kv.update(one, async (current) => {
        if (current === null) await kv.update(other, addOne);
        return addOne(current);
      });
    await cluster.run(Promise.all([both('a', 'b'), both('b', 'a')]));
    const sums = await cluster.run(Promise.all([kv.get('a'), kv.get('b')]));
    expect(sums.map((sum) => Number(sum?.text()) >= 1)).toEqual([true, true]);
    await cluster.run(client.close());
  });
});
