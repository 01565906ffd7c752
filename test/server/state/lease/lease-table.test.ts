import { expect, it } from 'vitest';
import { LEASE_BYTES } from '../../../../server/state/heap-bytes.ts';
import { LeaseTable } from '../../../../server/state/lease/lease-table.ts';

it("a repeated permission check of a lease's keys visits only the keys attached since the last check, once each", () => {
  const table = new LeaseTable();
  table.set({ id: 1n, ttlMs: 5_000, remainingMs: 0, grantedIndex: 1 });
  for (const key of ['a', 'b']) table.move(key, 0n, 1n);
  const rights = {};
  const checked: string[] = [];
  const holds = (key: string): boolean => checked.push(key) > 0;
  expect([table.everyKey(1n, holds, rights), checked.splice(0)]).toEqual([true, ['a', 'b']]);
  for (let times = 0; times < 1_000; times += 1) {
    table.move('b', 1n, 0n);
    table.move('b', 0n, 1n);
  }
  expect([table.everyKey(1n, holds, rights), checked.splice(0)]).toEqual([true, ['b']]);
  table.move('b', 1n, 0n);
  expect([table.everyKey(1n, holds, rights), checked.splice(0)]).toEqual([true, []]);
  expect([table.everyKey(1n, () => false, {}), checked]).toEqual([false, []]);
});

it("counts the heap of a client's name once, while the client has leases", () => {
  const table = new LeaseTable();
  const lease = { ttlMs: 1_000, remainingMs: 0, grantedIndex: 1, owner: 7, client: 'x'.repeat(100) };
  table.set({ ...lease, id: 1n });
  const nameBytes = table.heapBytes - LEASE_BYTES;
  expect(nameBytes).toBeGreaterThan(lease.client.length);
  table.set({ ...lease, id: 1n, remainingMs: 500 });
  table.set({ ...lease, id: 2n });
  expect(table.heapBytes).toBe(2 * LEASE_BYTES + nameBytes);
  for (const id of [1n, 2n]) table.remove(id);
  expect(table.heapBytes).toBe(0);
});
