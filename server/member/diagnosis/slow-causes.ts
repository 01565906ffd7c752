/** Records recent periods that delay requests: no leader, slow disk syncs, and a blocked event loop. */
import type { Clock } from '../../lib/clock.ts';

export type SlowCause = 'leader' | 'disk' | 'process';

interface Span {
  from: number;
  to: number;
}

/** Periods kept per cause. An older period would matter only to a request that lasted through all of these. */
const SPANS_MAX = 100;
/** Two delays with the same cause and at most this gap are recorded as one, since a slow disk causes many in a row. */
const GAP_MS = 20;

export class SlowCauses {
  readonly #clock: Pick<Clock, 'now'>;
  readonly #spans: Readonly<Record<SlowCause, Span[]>> = { leader: [], disk: [], process: [] };
  #leaderlessSince: number | undefined;

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock;
  }

  leaderChanged(isKnown: boolean): void {
    if (!isKnown) this.#leaderlessSince ??= this.#clock.now();
    else if (this.#leaderlessSince !== undefined) {
      this.lasted('leader', this.#clock.now() - this.#leaderlessSince);
      this.#leaderlessSince = undefined;
    }
  }

  /** Records that `cause` delayed requests during the last `ms` milliseconds. */
  lasted(cause: SlowCause, ms: number): void {
    const to = this.#clock.now();
    const from = to - ms;
    const spans = this.#spans[cause];
    const last = spans.at(-1);
    if (last !== undefined && from - last.to <= GAP_MS) {
      last.from = Math.min(last.from, from);
      last.to = to;
    } else spans.push({ from, to });
    if (spans.length > SPANS_MAX) spans.shift();
  }

  /**
   * Returns how many of the last `ms` milliseconds were spent without a leader, waiting for the disk, and with a
   * blocked event loop. `diskCallMs` is the age of the pending disk operation, and `lateMs` the current event loop
   * delay. Blocked time is not blamed on the disk, because a disk completion could not have been processed then.
   */
  shares(ms: number, diskCallMs: number, lateMs: number): Readonly<Record<SlowCause, number>> {
    const now = this.#clock.now();
    const lately = (cause: SlowCause, since = now): readonly Span[] =>
      [...this.#spans[cause], { from: since, to: now }]
        .map(({ from, to }) => ({ from: Math.max(from, now - ms), to }))
        .filter(({ from, to }) => to > from);
    const busy = lately('process', now - lateMs);
    const disk = lately('disk', now - diskCallMs);
    const overlapMs = disk.reduce((sum, span) => sum + busy.reduce((all, other) => all + overlap(span, other), 0), 0);
    return {
      leader: total(lately('leader', this.#leaderlessSince)),
      disk: total(disk) - overlapMs,
      process: total(busy),
    };
  }
}

function total(spans: readonly Span[]): number {
  return spans.reduce((sum, { from, to }) => sum + to - from, 0);
}

function overlap(one: Span, other: Span): number {
  return Math.max(0, Math.min(one.to, other.to) - Math.max(one.from, other.from));
}
