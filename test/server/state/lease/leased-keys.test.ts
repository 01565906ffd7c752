import { expect, it } from 'vitest';
import { LEASE_KEYS_MAX } from '../../../../server/state/lease/lease-table.ts';
import { LeasedKeys } from '../../../../server/state/lease/leased-keys.ts';

it('a lease accepts no more attached keys than the per-lease maximum', () => {
  const keys = new LeasedKeys();
  let attached = 0;
  for (let number = 0; number < LEASE_KEYS_MAX; number += 1) if (keys.attach(`k${number}`, 5n)) attached += 1;
  expect(attached).toBe(LEASE_KEYS_MAX);
  expect([keys.attach('one', 5n), keys.attach('k7', 5n)]).toEqual([false, true]);
  expect([keys.attach('k7', 0n), keys.attach('one', 5n), keys.attach('k7', 5n)]).toEqual([true, true, false]);
});
