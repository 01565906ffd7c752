import { describe, expect, it } from 'vitest';
import { DEATHS, measureFailover } from '../fleet.ts';

describe.each([{}, { names: ['a', 'b'], count: 1 }])('a dead process (fleet: %j)', (options) => {
  it.each(Object.entries(DEATHS))('loses its partitions and its listing with its leases, %s', async (when, death) => {
    const { expiry, partitions, registry } = await measureFailover(death, options);
    expect(partitions).toBeLessThan(expiry + 100);
    // If every instance expires around the caller's own disconnect, the caller must assume an outage.
    const retainedMs = 'names' in options && when.startsWith('just before') ? 10_000 : 0;
    expect(registry).toBeLessThan(expiry + retainedMs + 100);
  });
});
