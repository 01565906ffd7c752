import { describe, expect, it } from 'vitest';
import { bumpedCounter } from '../../../server/storage/counter-bump.ts';
import { numberAt } from '../../../server/storage/data-dir/bootstrap-disks.ts';
import { defaultBump } from '../../../server/storage/etcd-snapshot/restored-state.ts';

const START_MS = Date.UTC(2027, 0);
const RECOVERIES = 4;
/** The numbers that each cluster issues after its state was saved. */
const LOST = 1_000;

/** Recovers each saved value in turn, and continues with every order of further recoveries. */
function expectRising(recover: typeof bumpedCounter, saved: readonly number[], gapMs: number): void {
  for (const last of saved) {
    const next = recover(last, START_MS + saved.length * gapMs);
    expect(next).toBeGreaterThan(Math.max(...saved) + LOST);
    if (saved.length < RECOVERIES) expectRising(recover, [...saved, next + 5], gapMs);
  }
}

describe.each([1_000, 3_600_000, 86_400_000])('every order of recoveries that are %i ms apart', (gapMs) => {
  it.each([1, numberAt(START_MS)])('raises the fencing tokens from %i', (first) => {
    expectRising(bumpedCounter, [first], gapMs);
  });

  it.each([1, numberAt(START_MS)])('raises the revision from %i, if all are restores', (first) => {
    expectRising((last, nowMs) => last + defaultBump(last, nowMs), [first], gapMs);
  });
});

it('recoveries in any order raise a counter that is days ahead of the clock', () => {
  expectRising(bumpedCounter, [numberAt(START_MS) + 10 ** 12], 3_600_000);
});

it('a recovery adds at least the requested amount, and 10^12 if the clock is not set', () => {
  expect(bumpedCounter(7, START_MS, 10 ** 15)).toBe(10 ** 15 + 7);
  expect(bumpedCounter(7, 0)).toBe(10 ** 12 + 7);
});
