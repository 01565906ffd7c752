import { type Clock, systemTime } from '../../common/clock.ts';

export type { Clock, Timer } from '../../common/clock.ts';

/** Captured at import, so that fake timers that an application's tests install later cannot make the client hang. */
const { queueMicrotask } = globalThis;
const nextTick = process.nextTick.bind(process);

export const systemClock: Clock = {
  ...systemTime,
  // A nextTick callback queued from a microtask runs after the microtask queue is empty, so every `await` chain of this
  // tick has made its requests by then.
  defer(callback) {
    queueMicrotask(() => nextTick(callback));
  },
};
