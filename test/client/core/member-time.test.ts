import { expect, it } from 'vitest';
import { MemberTime } from '../../../client/core/member-time.ts';

const noon = Date.UTC(2026, 0, 1, 12);

it('the SDK has no estimate of the server time until a member sends a timestamp', () => {
  const time = new MemberTime();
  expect(time.wallTime(5)).toBeUndefined();
  time.update(0, 5);
  expect(time.wallTime(6)).toBeUndefined();
});

it('the SDK estimates the server time from the latest server timestamp and its own monotonic clock', () => {
  const time = new MemberTime();
  time.update(noon, 1_000);
  expect([time.wallTime(1_000), time.wallTime(3_601_000)]).toEqual([noon, noon + 3_600_000]);
  // A member that does not know the time yet sends 0, which leaves the estimate unchanged.
  time.update(0, 2_000);
  expect(time.wallTime(3_000)).toBe(noon + 2_000);
  // The next member's clock is behind.
  time.update(noon - 60_000, 4_000);
  expect(time.wallTime(4_500)).toBe(noon - 59_500);
});
