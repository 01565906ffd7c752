import { expect, it } from 'vitest';
import { TimeoutStreaks } from '../../../client/core/timeout-streaks.ts';

/** Every 10 ms until `untilMs`, a write times out and an earlier write gets its response after `responseMs`. */
function fail(untilMs: number, { timeout = 500, responseMs = 600, hasReads = false } = {}) {
  const streaks = new TimeoutStreaks<string>();
  for (let now = 0; now <= untilMs; now += 10) {
    streaks.answered({ startedAt: now - responseMs, deadlineAt: now - responseMs + timeout }, now);
    streaks.missed('write', { startedAt: now - timeout, deadlineAt: now });
    if (hasReads) streaks.succeeded('read', 5_000);
  }
  return streaks;
}

it.each([
  [100, 500],
  [2_000, 2_000],
])('a streak with a timeout of %i ms counts after %i ms, and only for its kind', (timeout, ms) => {
  const options = { timeout, responseMs: 3_000 };
  expect(fail(ms - 10, options).failingMs('write', ms - 10)).toBeUndefined();
  expect(fail(ms, options).failingMs('write', ms)).toBe(timeout);
  expect(fail(ms, options).failingMs('read', ms)).toBeUndefined();
});

it('timeouts are no streak if the cluster responds to other requests in time, and not to these', () => {
  expect(fail(2_000, { responseMs: 1 }).failingMs('write', 2_000)).toBeUndefined();
});

it.each([
  ['write', 500, undefined],
  ['write', 5_000, 500],
  ['read', 500, 500],
])('after a successful %s with a timeout of %i ms, the failing timeout is %s', (kind, timeout, failingMs) => {
  const streaks = fail(1_000);
  streaks.succeeded(kind, timeout);
  expect(streaks.failingMs('write', 1_000)).toBe(failingMs);
});

it('a streak counts only if most calls time out or are dropped', () => {
  const streaks = fail(1_000, { hasReads: true });
  expect(streaks.failingMs('write', 1_000)).toBeUndefined();
  for (let count = 0; count < 300; count += 1) streaks.dropped('write');
  expect(streaks.failingMs('write', 1_000)).toBe(500);
});

it.each([
  [600, 500],
  [400, undefined],
])('without further timeouts, responses after %i ms leave the failing timeout %s', (responseMs, failingMs) => {
  const streaks = fail(1_000);
  for (let now = 1_100; now <= 2_000; now += 100)
    streaks.answered({ startedAt: now - responseMs, deadlineAt: Infinity }, now);
  expect(streaks.failingMs('write', 2_000)).toBe(failingMs);
});
