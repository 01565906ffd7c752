/**
 * Records when the store had which revision, for compaction by age and to report the age of history and of stuck work.
 * The samples are saved, so that a member that restarts more often than the retention period still knows their age.
 * Ages count only the time in which the member ran. Only the wall clock could measure the rest, and it can be wrong at boot.
 */
import { countLeading } from '../../lib/binary-search.ts';
import type { Clock } from '../../lib/clock.ts';
import type { RaftNode } from '../../node/raft-node.ts';
import { PeriodicTask } from '../periodic-task.ts';

/** The store had reached `revision` at least `ageMs` before the sample was saved. */
export interface RevisionTime {
  readonly ageMs: number;
  readonly revision: number;
}

/** Keeps the samples across restarts. `save` must not throw. */
export interface SavedRevisionTimes {
  readonly loaded: readonly RevisionTime[];
  save(samples: readonly RevisionTime[]): void;
}

export interface RevisionTimesDeps {
  readonly node: { readonly machine: Pick<RaftNode['machine'], 'revision' | 'compactedRevision'> };
  readonly clock: Clock;
  /** Undefined for a member without a disk. */
  readonly saved?: SavedRevisionTimes | undefined;
}

const SAMPLE_MS = 1_000;
/** The gap between two samples is at most this fraction of their age, so a year takes fewer than 1,000 samples. */
const GAP_PER_AGE = 1 / 32;
/** The samples are thinned each time this many were added. */
const THINNED_EVERY = 64;
/** The interval between saves doubles from SAMPLE_MS up to this, so that a short-lived process saves its samples too. */
const SAVE_MS_MAX = 60_000;

interface Sample {
  /** The monotonic time, so that a step of the wall clock does not age the history of a running member. */
  readonly at: number;
  readonly revision: number;
}

export class RevisionTimes extends PeriodicTask {
  readonly #deps: RevisionTimesDeps;
  /** Oldest first, with rising revisions. */
  #samples: Sample[];
  #added = 0;
  #saveAt = -Infinity;
  #saveMs = SAMPLE_MS;

  constructor(deps: RevisionTimesDeps) {
    super(deps.clock, () => SAMPLE_MS);
    const { node, clock, saved } = deps;
    const now = clock.now();
    this.#deps = deps;
    this.#samples = (saved?.loaded ?? [])
      .filter(({ revision }) => revision <= node.machine.revision)
      .map(({ ageMs, revision }) => ({ at: now - ageMs, revision }));
    this.check();
  }

  /** Returns the newest revision that is known to be at least `ms` old, or 0 if there is none. */
  revisionBefore(ms: number): number {
    const before = this.#deps.clock.now() - ms;
    return this.#samples.findLast(({ at }) => at <= before)?.revision ?? 0;
  }

  /** Returns a lower bound of the time since the store reached `revision`, even if that revision is compacted. */
  ageOf(revision: number): number {
    const samples = this.#samples;
    const first = samples[countLeading(samples.length, (at) => (samples[at]?.revision ?? 0) < revision)];
    return first === undefined ? 0 : this.#deps.clock.now() - first.at;
  }

  /** The age of the oldest revision that can be read. It is a lower bound if the history is older than the samples. */
  get historyMs(): number {
    return this.ageOf(this.#deps.node.machine.compactedRevision);
  }

  override stop(): void {
    super.stop();
    this.#save(this.#deps.clock.now());
  }

  protected check(): void {
    const { node, clock } = this.#deps;
    const { revision } = node.machine;
    const now = clock.now();
    if (revision > (this.#samples.at(-1)?.revision ?? 0)) {
      this.#samples.push({ at: now, revision });
      if (this.#added++ % THINNED_EVERY === 0) this.#thin(now);
    }
    if (now >= this.#saveAt) this.#save(now);
  }

  #save(now: number): void {
    this.#deps.saved?.save(this.#samples.map(({ at, revision }) => ({ ageMs: now - at, revision })));
    this.#saveAt = now + this.#saveMs;
    this.#saveMs = Math.min(2 * this.#saveMs, SAVE_MS_MAX);
  }

  #thin(now: number): void {
    const kept: Sample[] = [];
    for (const [place, sample] of this.#samples.entries()) {
      const before = kept.at(-1);
      const next = this.#samples[place + 1];
      const isDense =
        before !== undefined && next !== undefined && next.at - before.at <= (now - next.at) * GAP_PER_AGE;
      if (!isDense) kept.push(sample);
    }
    this.#samples = kept;
  }
}
