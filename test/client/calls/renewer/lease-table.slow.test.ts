import { Worker } from 'node:worker_threads';
import { describe, expect, it } from 'vitest';
import { LeaseTable } from '../../../../client/calls/renewer/lease-table.ts';

describe('LeaseTable (lease renewal times shared between threads)', () => {
  it('reads the entries that another instance wrote to the same shared memory', () => {
    const table = new LeaseTable();
    table.write(0, { sent: { now: 12_345.6789, wall: 1_700_000_000_000.5 }, ttlMs: 2_000 });
    table.write(4_095, { sent: { now: 1, wall: 2 }, ttlMs: 3 });
    table.tick(99.5);
    const other = new LeaseTable(table.memory);
    // Times are rounded down, never up.
    expect(other.read(0)).toEqual({ sent: { now: 12_345.678, wall: 1_700_000_000_000 }, ttlMs: 2_000 });
    expect(other.read(4_095)).toEqual({ sent: { now: 1, wall: 2 }, ttlMs: 3 });
    expect(other.tickedAt).toBe(99.5);
  });

  it.each([2n ** 31n, 2n ** 32n, 2n ** 63n])('works across version %s, after ten years of uptime', (version) => {
    const table = new LeaseTable();
    new BigInt64Array(table.memory)[0] = version - 2n;
    const renewal = { sent: { now: 3_650 * 86_400_000, wall: 2 ** 42 }, ttlMs: 2 ** 33 };
    table.write(0, renewal);
    table.tick(renewal.sent.now);
    expect([table.read(0), table.tickedAt]).toEqual([renewal, renewal.sent.now]);
  });

  it('never returns a torn read while another thread writes', async () => {
    const table = new LeaseTable();
    // The thread repeatedly writes one number to all fields of a slot, as `write` does, until it is stopped.
    const source = `
      const { workerData } = require('node:worker_threads');
      const cells = new BigInt64Array(workerData);
      for (let n = 1n; Atomics.load(cells, 4) === 0n; n += 1n) {
        Atomics.add(cells, 0, 1n);
        for (const field of [1, 2, 3]) Atomics.store(cells, field, n * 1_000n);
        Atomics.add(cells, 0, 1n);
      }`;
    const worker = new Worker(source, { eval: true, workerData: table.memory });
    let reads = 0;
    let retries = 0;
    // Loop until a read has collided with a write, however rarely the two threads overlap.
    while (reads < 10_000 || retries === 0) {
      const found = table.read(0);
      if (found === undefined) retries += 1;
      else if (found.ttlMs > 0) {
        reads += 1;
        if (found.sent.now * 1_000 !== found.ttlMs || found.sent.wall !== found.ttlMs) throw new Error('half written');
      }
    }
    Atomics.store(new BigInt64Array(table.memory), 4, 1n);
    await worker.terminate();
  });
});
