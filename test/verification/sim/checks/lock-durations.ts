/**
 * Checks in true time that expiring locks end neither early nor late. The durations come from the commands, and not from
 * the state machine's deadlines.
 */
import type { Command } from '../../../../server/state/model/command.ts';
import { isHeld } from '../../../../server/state/model/grant-entry.ts';
import type { LogMoment } from '../../checkers/lease-life.ts';
import { overdueMs } from '../../checkers/lock-delays.ts';
import type { Report } from './check-report.ts';
import type { LeaseChecks } from './leases.ts';
import type { ReferenceEntry, ReferenceState } from './reference-state.ts';

interface Holder {
  readonly token: number;
  readonly durationMs: number;
  /** The entry of the grant or of its last extension. */
  readonly started: LogMoment;
  /** The cluster time entries since then. */
  readonly timeEntries: LogMoment[];
}

export interface LockDurationDeps {
  readonly report: Report;
  /** It must already follow the reference, so that it sees each entry first. */
  readonly leases: Pick<LeaseChecks, 'proofOf'>;
  /** Returns the rate of the fastest member clock, in thousandths of true time. */
  readonly fastestRate: () => number;
}

const ENDS_ON_REQUEST: readonly Command['kind'][] = [
  'grantRelease',
  'grantReleaseOwned',
  'grantForce',
  'grantAcquire',
  'txn',
];

export class LockDurationChecks {
  readonly counts = { 'expiring locks ended by time': 0, 'expiring locks ended by another leader': 0 };
  readonly #deps: LockDurationDeps;
  /** The requested durations of the holders and waiters, by attempt. */
  readonly #requested = new Map<string, number>();
  readonly #holders = new Map<string, Holder>();

  constructor(deps: LockDurationDeps, reference: ReferenceState) {
    this.#deps = deps;
    reference.follow((entry) => this.#follow(entry));
  }

  /** The token of each current holder. */
  get tokens(): readonly number[] {
    return [...this.#holders.values()].map(({ token }) => token);
  }

  #follow(entry: ReferenceEntry): void {
    const { term, index, atMs, command, machine } = entry;
    const started = { term, index, atMs };
    if (command.kind === 'grantAcquire' && command.durationMs !== undefined)
      this.#requested.set(command.attempt, command.durationMs);
    for (const [attempt, holder] of this.#holders) {
      if (machine.grants.find(attempt) === undefined) this.#ended(attempt, holder, entry);
      else if (command.kind === 'clusterTime') holder.timeEntries.push(started);
      else if (command.kind === 'grantExtend' && extendedToken(entry) === holder.token) {
        const durationMs = Math.max(command.durationMs, command.token === undefined ? 0 : holder.durationMs);
        this.#holders.set(attempt, { token: holder.token, durationMs, started, timeEntries: [] });
      }
    }
    for (const [attempt, durationMs] of this.#requested) {
      const found = machine.grants.find(attempt);
      if (found === undefined) this.#requested.delete(attempt);
      else if (isHeld(found) && !this.#holders.has(attempt))
        this.#holders.set(attempt, { token: found.token, durationMs, started, timeEntries: [] });
    }
    if (this.#holders.size > 0) this.#checkLateness(started);
  }

  #ended(attempt: string, { durationMs, started }: Holder, { term, index, atMs, command }: ReferenceEntry): void {
    this.#holders.delete(attempt);
    if (ENDS_ON_REQUEST.includes(command.kind)) return;
    this.counts['expiring locks ended by time'] += 1;
    if (term !== started.term) this.counts['expiring locks ended by another leader'] += 1;
    const passedMs = atMs - started.atMs;
    if (passedMs >= (durationMs * 1000) / this.#deps.fastestRate()) return;
    const what = `${attempt} ends ${passedMs.toFixed(1)} ms into its duration of ${durationMs} ms`;
    this.#deps.report('duration-early', `entry ${term}/${index}, ${command.kind}: ${what}`);
  }

  #checkLateness({ term, index }: LogMoment): void {
    const proof = this.#deps.leases.proofOf(term, index);
    if (proof === undefined) return;
    for (const [attempt, { durationMs, started, timeEntries }] of this.#holders) {
      const lateMs = overdueMs(durationMs, started, timeEntries, proof);
      if (lateMs === undefined) continue;
      const what = `the duration of ${durationMs} ms of ${attempt} should have ${timeEntries.length < 2 ? 'begun' : 'ended'}`;
      this.#deps.report('duration-late', `entry ${term}/${index}: ${what} ${Math.round(lateMs)} ms ago`);
    }
  }
}

/** Returns the token of the holder that an extension has extended, or 0. */
export function extendedToken({ applied: { outcome, isReplay } }: ReferenceEntry): number {
  return isReplay !== true && outcome.ok && outcome.result.kind === 'grantAcquire' ? outcome.result.token : 0;
}
