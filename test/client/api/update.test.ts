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
describe('updates of one key', { timeout: 120_000 }, () => {
  it('of one client take turns: none is in the way of another', async () => {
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

  it('of many clients all come through', async () => {
    const { cluster, client } = await started();
    const clients = await Promise.all(
      Array.from({ length: 30 }, (_, index) => cluster.connect({ random: seededRandom(index) })),
    );
    await cluster.run(Promise.all(clients.map(({ kv }) => kv.update('sum', addOne))));
    expect((await cluster.run(client.kv.get('sum')))?.text()).toBe('30');
    await cluster.run(Promise.all([client, ...clients].map((each) => each.close())));
  });

  it('wait for one that takes too long until its time is over', async () => {
    const { cluster, client } = await started();
    const stuck = client.kv.update('sum', () => new Promise<string>(() => undefined), { timeout: 1_000 });
    const next = client.kv.update('sum', addOne);
    await expect(cluster.run(stuck)).rejects.toMatchObject({ code: 'DEADLINE_EXCEEDED', outcome: 'notApplied' });
    expect(await cluster.run(next)).toMatchObject({ isWritten: true });
    await cluster.run(client.close());
  });

  it('may be made by each other', async () => {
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
