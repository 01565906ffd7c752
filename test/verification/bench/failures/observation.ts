/** Records the progress of clients, and computes their gaps. */
import { setTimeout as delay } from 'node:timers/promises';
import { monotonicMs } from '../../../harness/monotonic.ts';
import { longestSilence } from '../../drills/silence.ts';

export const ACTIVITIES = ['writes', 'handovers', 'watches'] as const;
export type Activity = (typeof ACTIVITIES)[number];
/** The number of clients of each kind that start on the failing member, per route. */
export const GROUP_SIZE = 3;
/** The key that the cluster's probe writes, and that all watchers watch. */
export const PROBE_KEY = 'probe';
/** A client without progress in this last part of the fault has not recovered. */
const STALLED_MS = 3_000;

export interface Gap {
  readonly ms: number;
  /** Whether the gap lasted until the end of the measurement, so that `ms` is only a lower bound. */
  readonly isOpen: boolean;
  /** Whether the client was placed on the failing member. */
  readonly isPinned: boolean;
}

/** The times at which one client made progress. */
export class Progress {
  readonly #times: number[] = [];
  readonly isPinned: boolean;

  constructor(isPinned: boolean) {
    this.isPinned = isPinned;
  }

  record(time = monotonicMs()): void {
    this.#times.push(time);
  }

  longestGap(from: number, to: number): Gap {
    const times = this.#times.filter((time) => time > from && time <= to);
    const isOpen = to - (times.at(-1) ?? from) > STALLED_MS;
    return { ms: longestSilence(times, from, to), isOpen, isPinned: this.isPinned };
  }
}

/** The observations of the clients of one route. */
export class Observation {
  readonly progress: Record<Activity, Progress[]> = { writes: [], handovers: [], watches: [] };
  /** One function per held lock or lease, which returns whether it is lost. */
  readonly locks: (() => boolean)[] = [];
  /** The messages of the failed calls. */
  readonly failures: string[] = [];
  isOver = false;

  track(activity: Activity, isPinned: boolean): Progress {
    const progress = new Progress(isPinned);
    this.progress[activity].push(progress);
    return progress;
  }

  /** Runs `call` until `isOver` is set, with a pause after each run, and records its failures. */
  async repeat(pauseMs: number, call: () => Promise<unknown>): Promise<void> {
    while (!this.isOver) {
      await call().catch((error: unknown) => this.isOver || this.failures.push(String(error)));
      await delay(pauseMs);
    }
  }
}
