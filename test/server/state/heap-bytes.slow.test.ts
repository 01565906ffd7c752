/** Compares the state machine's estimates of its heap with measurements. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';

it("the state machine's estimate of its heap use is between 10% below and 15% above the measured value", {
  tags: 'expensive',
}, async () => {
  const node = ['--expose-gc'];
  const { stdout } = await promisify(execFile)(process.execPath, [...node, 'test/server/state/heap-bytes-child.ts']);
  const { 'keys on their own leases': leased, ...ratios } = JSON.parse(stdout) as Record<string, number>;
  expect(Object.keys(ratios)).toHaveLength(11);
  expect(Object.entries(ratios).filter(([, ratio]) => ratio < 0.9 || ratio > 1.15)).toEqual([]);
  // The estimate of a lease includes its timer on the leader, which a state machine alone does not have.
  expect(leased).toBeGreaterThan(1);
  expect(leased).toBeLessThan(1.6);
});
