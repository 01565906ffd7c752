import { type Clock, systemClock } from '../lib/clock.js';

/** A monotonic clock in ms with the same origin in all threads, unlike `performance.now`. Precise to a microsecond. */
export const sharedClock: Clock = { ...systemClock, now: () => Number(process.hrtime.bigint() / 1_000n) / 1_000 };
