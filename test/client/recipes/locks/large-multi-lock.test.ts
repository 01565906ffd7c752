import { describe, expect, it } from 'vitest';
import { put } from '../../../../client/index.ts';
import { startWithClients } from '../../fixture.ts';

const items = (count: number, cart = 0): string[] => Array.from({ length: count }, (_, at) => `item/${cart}/${at}`);

describe('a multiLock of 128 names', () => {
  it('excludes the mutex of each name, and fences a large transaction that releases it', async () => {
    const { client, other } = await startWithClients();
    const lock = await client.multiLock(items(128)).acquire();
    expect(await other.mutex('item/0/99').tryAcquire()).toBeNull();
    await client.transact(async (tx) => {
      tx.require(lock);
      for (const key of items(100)) tx.put(key, (await tx.get(key))?.text() ?? 'new');
    });
    const writes = items(100).map((key) => put(key, 'sold'));
    await client
      .txn()
      .require(lock)
      .then(...writes, lock.releaseOp())
      .commit();
    expect((await other.kv.get('item/0/99'))?.text()).toBe('sold');
    expect(await other.multiLock(items(128)).tryAcquire()).not.toBeNull();
  });

  it('can be held more often than one lease allows', async () => {
    const { client } = await startWithClients();
    const carts = Array.from({ length: 130 }, (_, cart) => client.multiLock(items(128, cart)).acquire());
    expect(new Set((await Promise.all(carts)).map(({ state }) => state))).toEqual(new Set(['held']));
  });
});
