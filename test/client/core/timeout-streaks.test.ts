import { expect, it } from 'vitest';
import { TimeoutStreaks } from '../../../client/core/timeout-streaks.ts';

const call = (timeout: number, deadlineAt = timeout) => ({ startedAt: deadlineAt - timeout, deadlineAt });

/** Every 10 ms until `untilMs`, a write times out. Every `everyMs`, an earlier write gets its response after `responseMs`. */
function fail(
  untilMs: number,
  { timeout = 500, responseMs = 600, everyMs = 10, hasReads = false, streaks = new TimeoutStreaks<string>() } = {},
) {
  for (let now = 0; now <= untilMs; now += 10) {
    if (now % everyMs === 0) streaks.answered(call(timeout, now - responseMs + timeout), now);
    streaks.missed('write', call(timeout, now));
    if (hasReads) streaks.succeeded('read', call(5_000));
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

it.each([
  { kind: 'write', timeout: 500, queueAt: -Infinity, countsAfterMs: 10_000 },
  { kind: 'write', timeout: 100, queueAt: -5_000, countsAfterMs: 10_000 },
  { kind: 'write', timeout: 500, queueAt: -4_990, countsAfterMs: 500 },
  { kind: 'write', timeout: 5_000, queueAt: -Infinity, countsAfterMs: 500 },
  { kind: 'read', timeout: 500, queueAt: -Infinity, countsAfterMs: 500 },
])(
  'after a successful $kind with a timeout of $timeout ms and a queue at $queueAt, a streak counts after $countsAfterMs ms',
  ({ kind, timeout, queueAt, countsAfterMs }) => {
    const failingMs = (untilMs: number) => {
      const streaks = new TimeoutStreaks<string>();
      streaks.succeeded(kind, call(timeout));
      streaks.sawQueue(queueAt);
      return fail(untilMs, { streaks }).failingMs('write', untilMs);
    };
    expect([failingMs(countsAfterMs - 10), failingMs(countsAfterMs)]).toEqual([undefined, 500]);
  },
);

it.each([
  ['no response is late', { responseMs: 1 }],
  ['the late responses arrive in bursts, as in a series of stalls', { everyMs: 400 }],
])('timeouts are no streak if %s', (_, options) => {
  expect(fail(2_000, options).failingMs('write', 2_000)).toBeUndefined();
});

it.each([
  ['write', 500, undefined],
  ['write', 5_000, 500],
  ['read', 500, 500],
])('after a successful %s with a timeout of %i ms, the failing timeout is %s', (kind, timeout, failingMs) => {
  const streaks = fail(1_000);
  streaks.succeeded(kind, call(timeout));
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
])(
  'while only shorter timeouts are missed, responses after %i ms leave the failing timeout %s',
  (responseMs, failingMs) => {
    const streaks = fail(1_000);
    for (let now = 1_100; now <= 1_600; now += 100) {
      streaks.answered(call(20, now - responseMs + 20), now);
      streaks.missed('write', call(20, now));
    }
    expect(streaks.failingMs('write', 1_600)).toBe(failingMs);
  },
);

it('one missed long timeout does not take over the streak of a short timeout', () => {
  const streaks = fail(5_000, { timeout: 20, responseMs: 30 });
  streaks.missed('write', call(2_000, 5_000));
  expect(streaks.failingMs('write', 5_000)).toBeUndefined();
});

it('a pause in the calls ends a streak before its timeout has passed', () => {
  const streaks = fail(10_000, { timeout: 5_000, responseMs: 6_000 });
  streaks.idle(10_010);
  expect(streaks.failingMs('write', 10_010)).toBe(5_000);
  streaks.idle(11_000);
  expect(streaks.failingMs('write', 11_000)).toBeUndefined();
});
