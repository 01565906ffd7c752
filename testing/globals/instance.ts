/** Tracks which simulated process the running code belongs to, across callbacks and promises. */
import { AsyncLocalStorage } from 'node:async_hooks';
import type { Clock, Timer } from '../../client/index.ts';
import { currentPlace, type Place } from '../steps/place.ts';
import type { ProcessSteps } from '../steps/process-steps.ts';
import type { SimProcess } from '../virtual/process.ts';

/** A process from `spawn`, as its timers, clocks and random numbers need it. */
export interface Instance {
  readonly name: string;
  /** True if the process has virtual globals. */
  readonly isVirtual: boolean;
  readonly clock: Clock;
  /** The reading of `clock.now()` at the start of the process. */
  readonly startedAt: number;
  readonly random: () => number;
  readonly process: SimProcess;
  /** Undefined unless `explore` places faults at steps. */
  readonly steps: ProcessSteps | undefined;
  /** Sets a timer that the application created at `place`. An immediate also fires while the test does not advance time. */
  readonly setTimer: (callback: () => void, ms: number, place: Place | undefined, isImmediate?: boolean) => Timer;
  /** True once a deploy has sent SIGTERM. */
  readonly isTerminating: boolean;
  readonly exit: () => never;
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

/** Returns the current place in the application's code, if the instance needs places. */
export function placeIn({ steps }: Instance): Place | undefined {
  return steps && currentPlace();
}
