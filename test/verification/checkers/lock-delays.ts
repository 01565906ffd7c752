/**
 * Checks lock-delays in real time, without the grant model. Safety: after a grant is lost, no conflicting grant is made
 * until its lock-delay has passed on the fastest clock. Liveness: every lock-delay ends, by the argument of
 * lease-lateness.ts: a leader whose later proposals are applied must have proposed the cluster time when it was due.
 * Two cluster time entries after the loss start the delay, and another ends it once it has elapsed on the leader's
 * clock. Together with the bound on lease expiry, this bounds the wait behind dead holders.
 */
import type { GrantEntry } from '../../../server/state/model/grant-entry.ts';
import { type ProvenProgress, SLACK_MS } from './lease-lateness.ts';
import type { LogMoment } from './lease-life.ts';

export interface LockDelayViolation {
  readonly checker: 'lock-delay' | 'lock-delay-late';
  readonly message: string;
}

interface Loss extends Pick<GrantEntry, 'attempt' | 'names' | 'mode' | 'lockDelayMs'> {
  readonly lost: LogMoment;
  /** The cluster time entries since the loss. */
  readonly timeEntries: LogMoment[];
  isOver: boolean;
}

/** The rate of the fastest simulated clock, relative to real time. */
const RATE_MAX = 1.1;
const ROUNDING_MS = 5;

export class LockDelays {
  /** Keyed by queue position. */
  readonly #losses = new Map<number, Loss>();
  readonly #tokens = new Map<number, number>();

  /** Checks the grants that exist after a log entry. `entries` lists each grant once, in any order. */
  changed({ term, index, atMs }: LogMoment, entries: readonly GrantEntry[]): readonly LockDelayViolation[] {
    const known = [...this.#losses.values()];
    const complaints = entries.flatMap((entry) => {
      const isNew = entry.token > 0 && this.#tokens.get(entry.place) !== entry.token;
      this.#tokens.set(entry.place, entry.token);
      return isNew ? known.flatMap((loss) => checkGrant(atMs, entry, loss) ?? []) : [];
    });
    const bars = new Map(entries.flatMap((entry) => (entry.barsUntilMs > 0 ? [[entry.place, entry] as const] : [])));
    for (const [place, loss] of this.#losses) loss.isOver ||= !bars.has(place);
    for (const [place, { attempt, names, mode, lockDelayMs }] of bars) {
      if (this.#losses.has(place)) continue;
      this.#losses.set(place, {
        attempt,
        names,
        mode,
        lockDelayMs,
        lost: { term, index, atMs },
        timeEntries: [],
        isOver: false,
      });
    }
    return complaints;
  }

  /** Records a committed cluster time entry. */
  timeAdvanced({ term, index, atMs }: LogMoment): void {
    for (const { timeEntries, isOver, lost } of this.#losses.values()) {
      if (!isOver && lost.index < index) timeEntries.push({ term, index, atMs });
    }
  }

  /** Returns the lock-delays that are overdue, given the leader's proven progress. */
  proven(proof: ProvenProgress): readonly LockDelayViolation[] {
    const complaints = [...this.#losses.values()].flatMap((loss) =>
      loss.isOver ? [] : (checkDelay(loss, proof) ?? []),
    );
    return complaints.map((message) => ({ checker: 'lock-delay-late', message }));
  }
}

function checkGrant(atMs: number, granted: GrantEntry, loss: Loss): LockDelayViolation | undefined {
  const isApart = granted.names.every((name) => !loss.names.includes(name));
  // A shared grant does not conflict with a lost shared grant.
  if (isApart || (granted.mode === 'shared' && loss.mode === 'shared')) return undefined;
  const passedMs = atMs - loss.lost.atMs;
  if (passedMs >= loss.lockDelayMs / RATE_MAX - ROUNDING_MS) return undefined;
  const what = `${granted.attempt} is granted ${Math.round(passedMs)} ms after ${loss.attempt} was lost`;
  return { checker: 'lock-delay', message: `${what}, whose lock-delay is ${loss.lockDelayMs} ms` };
}

function checkDelay({ attempt, lockDelayMs, lost, timeEntries }: Loss, proof: ProvenProgress): string | undefined {
  const lateMs = overdueMs(lockDelayMs, lost, timeEntries, proof);
  if (lateMs === undefined) return undefined;
  const what = timeEntries.length < 2 ? 'should have begun' : 'should have been over';
  return `the lock-delay of ${lockDelayMs} ms of ${attempt} ${what} ${Math.round(lateMs)} ms ago`;
}

/** Returns by how much the next step of a period is overdue, if it is. The second of `timeEntries` starts the period. */
export function overdueMs(
  periodMs: number,
  cause: LogMoment,
  timeEntries: readonly LogMoment[],
  proof: ProvenProgress,
): number | undefined {
  const { rate, resumedMs, provenMs } = proof;
  const begun = timeEntries[1];
  const fromMs = knownSinceMs(begun ?? timeEntries[0] ?? cause, proof);
  if (fromMs === undefined) return undefined;
  const dueMs = begun === undefined ? fromMs : fromMs + periodMs / rate;
  return provenMs < Math.max(dueMs, resumedMs) + SLACK_MS ? undefined : provenMs - dueMs;
}

/** Returns the time since which the current leader has known of the entry. */
function knownSinceMs({ term, index }: LogMoment, proof: ProvenProgress): number | undefined {
  return term === proof.term && index >= proof.firstIndex ? proof.appliedMs(index) : proof.sinceMs;
}
