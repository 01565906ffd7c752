/**
 * Feeds each committed entry to the grant specification and compares the results. Also records which token-guarded
 * writes took effect. test/verification/checkers/grant-checker.ts compares the clients' responses with these records at the end.
 */
import type { Command, TxnCommand } from '../../../../server/state/model/command.ts';
import type { Applied } from '../../../../server/state/model/result.ts';
import { type GrantLife, GrantSpec } from '../../checkers/grant-spec.ts';
import type { Report } from './check-report.ts';
import type { ReferenceEntry, ReferenceState } from './reference-state.ts';
import type { SessionChecks } from './sessions.ts';
import type { GrantRecords, GuardedWrite } from '../world/workload-deps.ts';

export class GrantChecks implements GrantRecords {
  readonly #report: Report;
  readonly #spec: GrantSpec;
  readonly #sessions: Pick<SessionChecks, 'takesEffect'>;
  readonly #writes = new Map<string, GuardedWrite>();
  readonly #revisions = new Set<number>();
  #refused = 0;
  /** Overload, fleet and crowd drills turn these checks off, because each entry costs time in proportion to the number of locks. */
  isEnabled = true;

  /** `sessions` must already follow `reference`, so that it sees each entry first. */
  constructor(report: Report, reference: ReferenceState, sessions: Pick<SessionChecks, 'takesEffect'>) {
    this.#report = report;
    this.#spec = new GrantSpec(reference.first.counted);
    this.#sessions = sessions;
    reference.follow((entry) => this.isEnabled && this.#follow(entry));
  }

  get lives(): Iterable<GrantLife> {
    return this.#spec.lives;
  }

  get bars(): number {
    return this.#spec.bars;
  }

  get counts(): Readonly<Record<string, number>> {
    const { granted, promoted, waited, taken, retried, abandoned, lost, forced, bars, owned } = this.#spec.counts;
    return {
      'grants granted': granted,
      'grants that waited first': promoted,
      'grant attempts that had to wait': waited,
      'grant tries refused': taken,
      'grant attempts that came again': retried,
      'grant attempts given up while waiting': abandoned,
      'grant attempts blocked by their own owner': owned,
      'grants lost with their leases': lost,
      'grants force-released': forced,
      'lock delays begun': bars,
      'writes under a token': this.#writes.size,
      'writes under a token refused': this.#refused,
    };
  }

  stateAt(...of: Parameters<GrantSpec['stateAt']>): ReturnType<GrantSpec['stateAt']> {
    return this.#spec.stateAt(...of);
  }

  writeOf(value: string): GuardedWrite | undefined {
    return this.#writes.get(value);
  }

  isWrite(revision: number): boolean {
    return this.#revisions.has(revision);
  }

  #follow({ index, term, atMs, command, applied, machine }: ReferenceEntry): void {
    if (!this.#sessions.takesEffect) {
      if (applied.grantNames !== undefined)
        this.#fail(term, index, command, 'changed grants although it must have no effect');
      return;
    }
    const { grants, leases, sessions } = machine;
    const hasLease = (id: bigint): boolean => leases.get(id) !== undefined;
    const entry = { index, atMs, command, applied, grants, hasLease, timeMs: sessions.timeMs };
    for (const problem of this.#spec.take(entry)) this.#fail(term, index, command, problem);
    if (command.kind === 'txn') {
      const problem = this.#txn(command, applied);
      if (problem !== undefined) this.#fail(term, index, command, problem);
    }
  }

  /** Checks a transaction of the grant workload, which has one put guarded by one token comparison or one fence. */
  #txn({ compares, success }: TxnCommand, { outcome, events, revision }: Applied): string | undefined {
    const guard = compares.find(({ target }) => target === 'grant');
    const fence = success.find(({ kind }) => kind === 'fence');
    const put = success.find(({ kind }) => kind === 'put');
    if (put?.kind !== 'put') return undefined;
    if (events.length > 0 && (guard !== undefined || fence !== undefined)) {
      this.#writes.set(put.value, { revision, puts: events.map(({ kv: { key, value } }) => ({ key, value })) });
      this.#revisions.add(revision);
    } else if (guard !== undefined || fence !== undefined) this.#refused += 1;
    if (fence?.kind === 'fence') return this.#spec.fence(fence.key, fence.token, !outcome.ok);
    if (guard?.target !== 'grant' || !outcome.ok || outcome.result.kind !== 'txn') return undefined;
    const isCurrent = this.#spec.isCurrent(guard.key, guard.operand);
    return outcome.result.succeeded === isCurrent
      ? undefined
      : `token ${guard.operand} of ${guard.key} is ${isCurrent ? '' : 'not '}current, but the comparison gave the opposite result`;
  }

  #fail(term: number, index: number, { kind }: Command, problem: string): void {
    this.#report('grants-match-log', `entry ${term}/${index}, ${kind}: ${problem}`);
  }
}
