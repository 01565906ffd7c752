/** Tests concurrent updates of one key by real clients on a virtual clock. */
import { describe, expect, it } from 'vitest';
import type { KeyValue } from '../../../client/index.ts';
import { startWithClients } from '../fixture.ts';

const addOne = (current: KeyValue | null): string => String(Number(current?.text() ?? 0) + 1);

describe('concurrent kv.update calls on one key', () => {
  it('run one at a time within a client, so none has to retry', async () => {
    const { client } = await startWithClients();
    let calls = 0;
    const add = (current: KeyValue | null): string => {
      calls += 1;
      return addOne(current);
    };
    await Promise.all(Array.from({ length: 30 }, () => client.kv.update('sum', add)));
    expect((await client.kv.get('sum'))?.text()).toBe('30');
    expect(calls).toBe(30);
  });

  it('all succeed when 30 clients compete', async () => {
    const { cluster, client } = await startWithClients();
    const clients = await Promise.all(
      Array.from({ length: 30 }, (_, index) => cluster.connect(`client ${index}`, { namespace: 'app/' })),
    );
    await cluster.advanceUntil(Promise.all(clients.map(({ kv }) => kv.update('sum', addOne))));
    expect((await client.kv.get('sum'))?.text()).toBe('30');
  });

  it('proceed after an update with a hanging callback times out', async () => {
    const { cluster, client } = await startWithClients();
    const stuck = client.kv.update('sum', () => new Promise<string>(() => undefined), { timeout: 1_000 });
    const next = client.kv.update('sum', addOne);
    await expect(cluster.advanceUntil(stuck)).rejects.toMatchObject({
      code: 'DEADLINE_EXCEEDED',
      outcome: 'notApplied',
    });
    expect(await cluster.advanceUntil(next)).toMatchObject({ isWritten: true });
  });

  it("do not deadlock when their callbacks update each other's keys", async () => {
    const { cluster, client } = await startWithClients();
    const { kv } = client;
    const both = (one: string, other: string): Promise<unknown> =>
      kv.update(one, async (current) => {
        if (current === null) await kv.update(other, addOne);
        return addOne(current);
      });
    await cluster.advanceUntil(Promise.all([both('a', 'b'), both('b', 'a')]));
    const sums = await Promise.all([kv.get('a'), kv.get('b')]);
    expect(sums.map((sum) => Number(sum?.text()) >= 1)).toEqual([true, true]);
  });
});
