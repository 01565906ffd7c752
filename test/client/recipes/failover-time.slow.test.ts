import { describe, expect, it } from 'vitest';
import { DEATHS, measureFailover } from './fleet.js';

describe.each([{}, { names: ['a', 'b'], count: 1 }])('a dead process (fleet: %j)', (options) => {
  it.each(Object.entries(DEATHS))('loses its partitions and its listing with its leases, %s', async (_, death) => {
    const { expiry, partitions, registry } = await measureFailover(death, options);
    expect(Math.max(partitions, registry)).toBeLessThan(expiry + 100);
  });
});
