import { expect, it } from 'vitest';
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
