/** The last hour of a member's load, for the charts of the web console. It is in memory only. */
import type { Clock } from '../../lib/clock.ts';
import type { Stats } from '../../stats/stats.ts';
import { PeriodicTask } from '../periodic-task.ts';

export interface LoadHistoryDeps {
  readonly clock: Pick<Clock, 'now' | 'setTimer'>;
  readonly stats: Pick<Stats, 'calls' | 'syncs'>;
  readonly lockWaiters: () => number;
}

/** The load between two readings. Its time is an age, so it does not depend on the member's wall clock. */
export interface LoadPeriod {
  /** How long ago the period ended. */
  readonly ageMs: number;
  readonly durationMs: number;
  readonly requests: number;
  /** The requests whose latency was measured, and the sum of their latencies. */
  readonly timedRequests: number;
  readonly requestMs: number;
  /** The 99th percentile of the disk syncs in the minute before the end, or 0 if there were none. */
  readonly syncMs: number;
  readonly lockWaiters: number;
}

/** Totals since the process started, and current values. */
type Reading = Omit<LoadPeriod, 'ageMs' | 'durationMs'> & { readonly at: number };

const INTERVAL_MS = 10_000;
export const LOAD_PERIODS_MAX = 360;
/** The current period is at least this long, because the rate of a shorter one is mostly noise. */
const PERIOD_MS_MIN = 2_000;

export class LoadHistory extends PeriodicTask {
  readonly #deps: LoadHistoryDeps;
  readonly #readings: Reading[] = [];

  constructor(deps: LoadHistoryDeps) {
    super(deps.clock, () => INTERVAL_MS);
    this.#deps = deps;
  }

  override start(): void {
    if (this.#readings.length === 0) this.check();
    super.start();
  }

  /** Returns consecutive periods, oldest first. The last one ends now. */
  periods(): readonly LoadPeriod[] {
    const now = this.#read();
    const starts = this.#readings.filter(({ at }) => now.at - at >= PERIOD_MS_MIN);
    return starts.map((start, place) => {
      const end = starts[place + 1] ?? now;
      return {
        ageMs: now.at - end.at,
        durationMs: end.at - start.at,
        requests: end.requests - start.requests,
        timedRequests: end.timedRequests - start.timedRequests,
        requestMs: end.requestMs - start.requestMs,
        syncMs: end.syncMs,
        lockWaiters: end.lockWaiters,
      };
    });
  }

  protected check(): void {
    this.#readings.push(this.#read());
    if (this.#readings.length > LOAD_PERIODS_MAX) this.#readings.shift();
  }

  #read(): Reading {
    const { clock, stats, lockWaiters } = this.#deps;
    const totals = stats.calls.totals();
    const sum = (field: 'ended' | 'timed' | 'ms'): number => totals.reduce((total, one) => total + one[field], 0);
    return {
      at: clock.now(),
      requests: sum('ended'),
      timedRequests: sum('timed'),
      requestMs: sum('ms'),
      syncMs: stats.syncs.lastMinute().p99Ms,
      lockWaiters: lockWaiters(),
    };
  }
}
