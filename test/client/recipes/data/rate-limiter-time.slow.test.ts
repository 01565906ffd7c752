import { describe, expect, it } from 'vitest';
import { pause } from '../../../../client/calls/waiting.ts';
import { type RateDecision, RateLimiter } from '../../../../client/recipes/data/rate-limiter.ts';
import { Reservations } from '../../../../client/recipes/data/reservations.ts';
import type { RecipeDeps } from '../../../../client/recipes/runtime/recipe-deps.ts';
import { VirtualClock } from '../../../server/node/virtual-clock.ts';

const HOUR = 3_600_000;
const ROUND_TRIP_MS = 100;

/** Returns a limiter whose member's clock starts at `startTime`. The client notices a step with the next response. */
function createLimiter(startTime: number) {
  const clock = new VirtualClock();
  const member = { offset: startTime - clock.now() };
  let knownOffset = member.offset;
  const add = async (): Promise<object> => {
    await pause(clock, ROUND_TRIP_MS, undefined);
    knownOffset = member.offset;
    return { ok: true, value: 1 };
  };
  const deps = { clock, kv: { add }, isExactlyOnce: () => true, memberTime: () => clock.now() + knownOffset };
  const options = { limit: 100, window: HOUR };
  const limiter = new RateLimiter(deps as unknown as RecipeDeps, new Reservations(clock), 'r', options);
  const take = (timeout: number): Promise<RateDecision | 'pending'> =>
    Promise.all([
      Promise.race([limiter.take(1, { timeout }), pause(clock, timeout, undefined)]),
      clock.advance(timeout),
    ]).then(([decision]) => decision ?? 'pending');
  return { member, take };
}

describe('RateLimiter.take', () => {
  it("grants a permit at once after the member's clock steps back into the previous window", async () => {
    const { member, take } = createLimiter(10 * HOUR);
    await take(300);
    member.offset -= 3_000;
    expect(await take(300)).toMatchObject({ ok: true, retryAfter: 0 });
  });

  it("returns ok: false if the server's permits arrive expired and the timeout leaves no time to retry", async () => {
    const { take } = createLimiter(10 * HOUR - 180);
    expect(await take(150)).toEqual({ ok: false, retryAfter: 80, remaining: 0, resetAfter: 80 });
  });
});
