/** Tracks which simulated process the running code belongs to, across callbacks and promises. */
import { AsyncLocalStorage } from 'node:async_hooks';
import type { Clock } from '../../client/index.js';

/** A process from `spawn`, as its timers, clocks and random numbers need it. */
export interface Instance {
  readonly name: string;
  /** True if the process has virtual globals. */
  readonly isVirtual: boolean;
  readonly clock: Clock;
  /** The reading of `clock.now()` at the start of the process. */
  readonly startedAt: number;
  readonly random: () => number;
  /** Like a timer with the shortest delay, but it also fires while the test does not advance time. */
  readonly setImmediate: Clock['setTimer'];
  /** Reports an error that would end a real process: an uncaught exception or an unhandled rejection. */
  readonly crash: (error: unknown) => void;
}

/** Holds undefined outside of instances. */
export const currentInstance: AsyncLocalStorage<Instance | undefined> = new AsyncLocalStorage();

/** Returns the instance that the running code belongs to, if it has virtual globals. */
export function virtualInstance(): Instance | undefined {
  const instance = currentInstance.getStore();
  return instance?.isVirtual ? instance : undefined;
}
