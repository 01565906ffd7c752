/**
 * Submits a member's proposals and reads to the node. It authorizes each request, completes it exactly once by its
 * deadline, and picks error codes that distinguish a definite failure from an unknown outcome.
 */
import { InvariantError } from '../../common/assert.ts';
import type { Clock } from '../lib/clock.ts';
import { QuorateError } from '../lib/quorate-error.ts';
import type { Origin } from '../node/codec/logged-command.ts';
import type { Action } from '../state/auth/authorize.ts';
import { type Caller, NOBODY } from '../state/model/caller.ts';
import { describeLateDenial, explained } from '../state/auth/denial.ts';
import { authorizeAtEntry, usesUnknownLease } from '../state/auth/entry-rules.ts';
import type { Command, GrantReleaseCommand, TxnCommand } from '../state/model/command.ts';
import type { Refusal } from '../state/model/refusal.ts';
import type { Applied, CommandResult, CommandOutcome } from '../state/model/result.ts';
import type { Opened } from '../state/state-machine.ts';
import { DelayedWrites, type PendingWrite } from './delayed-writes.ts';
import { reachWithdrawalLevel, withdrawalFor } from './expiring-withdrawal.ts';
import { markForReserve } from './maintenance/reserve-writes.ts';
import { type Consistency, type Header, LINEARIZABLE, type RequestOptions } from './member.ts';
import { LIMITS } from '../node/limits.ts';
import type { ProposalWaiter } from '../node/propose/proposals.ts';
import type { RaftNode } from '../node/raft-node.ts';
import { assertOwnerRoom } from './owner-limits.ts';
import { limitBlockedGroups } from './work/blocked-groups.ts';

export type Maybe<T> = T | Promise<T>;

export interface Write extends Pick<Origin, 'stamp'> {
  readonly command: Command;
  readonly options: RequestOptions | undefined;
}

/** The parts that every service of a member needs. */
export interface MemberDeps {
  readonly node: RaftNode;
  readonly clock: Clock;
  readonly clusterId: bigint;
}

export class Requests {
  readonly #node: RaftNode;
  readonly #clock: Clock;
  readonly #clusterId: bigint;
  readonly #delayed = new DelayedWrites();

  constructor({ node, clock, clusterId }: MemberDeps) {
    this.#node = node;
    this.#clock = clock;
    this.#clusterId = clusterId;
  }

  header(revision = this.#node.machine.revision): Header {
    return { clusterId: this.#clusterId, memberId: this.#node.id, revision, raftTerm: this.#node.core.term };
  }

  deadline(options: RequestOptions | undefined): number {
    return Math.min(options?.deadline ?? Infinity, this.#clock.now() + this.#node.requestTimeoutMs);
  }

  propose<T>(
    command: Command,
    options: RequestOptions | undefined,
    answer: (applied: Applied) => Maybe<T>,
  ): Promise<T> {
    if (options?.signal?.aborted === true) return Promise.reject(new QuorateError('CANCELED'));
    const pending = this.submit({ command, options }, answer);
    options?.signal?.addEventListener('abort', () => pending.abandon(), { once: true });
    return pending.answer;
  }

  /** Proposes a command whose response is only a header. */
  proposeForHeader(command: Command, options: RequestOptions | undefined): Promise<{ header: Header }> {
    return this.propose(command, options, ({ revision }) => ({ header: this.header(revision) }));
  }

  /**
   * Proposes a write. It ignores `options.signal`: the caller cancels by calling `abandon` on the result, which is much
   * cheaper than an AbortSignal.
   */
  submit<T>(write: Write, answer: (applied: Applied) => Maybe<T>): PendingWrite<T> {
    const command = this.#node.machine.alarms.hasNoSpace ? markForReserve(write.command) : write.command;
    return this.#submit(command === write.command ? write : { ...write, command }, answer);
  }

  #submit<T>(write: Write, answer: (applied: Applied) => Maybe<T>): PendingWrite<T> {
    const { command, options, stamp } = write;
    if (command.kind === 'grantRelease' && command.unlessExtended === true)
      return this.#withdraw(write, command, answer);
    if (!this.#delayed.has(stamp?.session) && !this.#needsFreshState(command, options))
      return this.#propose(write, answer);
    const allowed = this.allow(command, options).catch(asOfWrite);
    return this.#delayed.add(stamp?.session, allowed, () => this.#propose(write, answer));
  }

  /** Proposes the withdrawal of a request for an expiring lock, after it has tried to raise the feature level. */
  #withdraw<T>(write: Write, command: GrantReleaseCommand, answer: (applied: Applied) => Maybe<T>): PendingWrite<T> {
    const { options, stamp } = write;
    const ready = this.allow(command, options)
      .catch(asOfWrite)
      .then(() => reachWithdrawalLevel(this.#node, command, this.deadline(options)));
    const propose = () => this.#propose({ ...write, command: withdrawalFor(this.#node.machine, command) }, answer);
    return this.#delayed.add(stamp?.session, ready, propose);
  }

  #propose<T>({ command, stamp, options }: Write, answer: (applied: Applied) => Maybe<T>): PendingWrite<T> {
    const { caller = NOBODY } = options ?? {};
    const limited = command.kind === 'txn' ? limitBlockedGroups(this.#node.machine.keyIndex, command) : undefined;
    const errorOf = (refusal: Refusal): QuorateError => this.#applyError(limited?.explain(refusal) ?? refusal, caller);
    const waiter = new ResultWaiter(this, this.deadline(options), errorOf, answer);
    try {
      if (command.kind === 'txn') this.assertTxnCost(command);
      assertOwnerRoom(this.#node, command, caller, stamp);
      const { abandon } = this.#node.propose(limited?.command ?? command, waiter.deadline, waiter, { stamp, caller });
      return { answer: waiter.promise, abandon };
    } catch (error) {
      return { answer: Promise.reject(error), abandon: () => undefined };
    }
  }

  /**
   * Throws TOO_MANY_OPS if a txn's compares would block the event loop too long (for a write, on all members), or if its
   * ranges would take too much CPU time. The limit on written keys bounds its deletes.
   */
  assertTxnCost(txn: TxnCommand): void {
    const { machine } = this.#node;
    assertExamined('compares', machine.comparedKeys(txn, LIMITS.comparedKeysMax), LIMITS.comparedKeysMax);
    assertExamined('ranges', machine.rangedKeys(txn, LIMITS.rangedKeysMax), LIMITS.rangedKeysMax);
  }

  /**
   * Rejects unless the caller may perform `action`. Before it denies, it catches up with the leader, because this
   * member may not yet have applied an acknowledged change that grants the permission.
   */
  async allow(action: Action, options: RequestOptions | undefined): Promise<void> {
    if (this.#needsFreshState(action, options)) await this.read(action, LINEARIZABLE, options, () => undefined);
  }

  /**
   * Throws unless this member's local state permits the caller to perform `action`. Unlike `allow`, it does not catch
   * up with the leader, so use it only when the state is up to date, or to recheck a caller after `allow`.
   */
  assertAllowed(action: Action, options: RequestOptions | undefined): void {
    const refusal = this.#refusalOf(action, options);
    if (refusal !== undefined)
      throw outcomeToError(explained(this.#node.machine, options?.caller ?? NOBODY, action, refusal));
  }

  /** Returns the error for a write that was refused when it was applied. */
  #applyError(refusal: Refusal, caller: Caller): QuorateError {
    if (refusal.code !== 'PERMISSION_DENIED') return outcomeToError(refusal);
    return new QuorateError(refusal.code, describeLateDenial(this.#node.machine.auth, caller));
  }

  #refusalOf(action: Action, options: RequestOptions | undefined): Refusal | undefined {
    const { machine } = this.#node;
    const caller = options?.caller ?? NOBODY;
    return machine.authorize(caller, action) ?? authorizeAtEntry(machine, caller, action);
  }

  /** Whether this member must catch up with the leader before it can allow or deny the action. */
  #needsFreshState(action: Action, options: RequestOptions | undefined): boolean {
    if (this.#refusalOf(action, options) !== undefined) return true;
    // A member has no leases while it installs a snapshot. Unlike a write, a renewal is not authorized again later.
    if (action.kind === 'renewLease' && !this.#node.isServing && this.#node.machine.auth.isEnabled) return true;
    return usesUnknownLease(this.#node.machine, options?.caller ?? NOBODY, action);
  }

  /** Runs `query` once local state satisfies `consistency`, provided that the caller may then perform `action`. */
  read<T>(
    action: Action,
    consistency: Consistency,
    options: RequestOptions | undefined,
    query: () => Maybe<T>,
  ): Promise<T> {
    const deadline = this.deadline(options);
    const allowed = (): Maybe<T> => {
      this.assertAllowed(action, options);
      return query();
    };
    return new Promise((resolve, reject) => {
      // The member's own limit is for a missing leader. A retry of a query that is running would only take as long again.
      const queryDeadline = options?.deadline ?? deadline;
      const ready = (): void => settle(resolve, reject, () => this.within(queryDeadline, 'TIMEOUT', allowed()));
      const revision = consistency.kind === 'session' ? consistency.seenRevision : undefined;
      if (this.#isFresh(consistency)) ready();
      else this.#node.read({ deadline, ready, failed: reject }, revision);
    });
  }

  #isFresh(consistency: Consistency): boolean {
    const node = this.#node;
    if (!node.isServing) return false;
    switch (consistency.kind) {
      case 'linearizable':
        return false;
      case 'serializable':
        return true;
      case 'session':
        return node.machine.revision >= consistency.seenRevision;
      case 'maxStaleness':
        return this.#clock.now() - node.freshness.freshAt <= consistency.ms;
    }
  }

  /**
   * Waits for `answer`, a response that is still being built, and rejects with the error code `late` at the deadline.
   * For a write, `late` is OUTCOME_UNKNOWN, and a QuorateError from `answer` is also reported as OUTCOME_UNKNOWN,
   * because any other code would wrongly suggest that the write was not applied.
   */
  within<T>(deadline: number, late: 'TIMEOUT' | 'OUTCOME_UNKNOWN' | 'TRANSFER_TIMEOUT', answer: Maybe<T>): Maybe<T> {
    if (!(answer instanceof Promise)) return answer;
    return new Promise<T>((resolve, reject) => {
      const refuse = (detail: string, cause?: unknown): void => reject(new QuorateError(late, detail, { cause }));
      const wait = Math.max(0, deadline - this.#clock.now());
      const timer = this.#clock.setTimer(() => refuse('the response was not ready in time'), wait);
      const failed = (error: unknown): void => {
        // A non-QuorateError while the node is serving is a bug or a disk failure, so pass it on unchanged.
        if (!(error instanceof QuorateError) && this.#node.isServing) reject(error);
        else if (late === 'OUTCOME_UNKNOWN')
          refuse('the write was applied, but its response could not be built', error);
        else reject(error instanceof QuorateError ? error : new QuorateError('STOPPED', '', { cause: error }));
      };
      void answer.then(resolve, failed).then(() => timer.cancel());
    });
  }
}

/**
 * Waits for a proposal's result. It is a class because a closure would keep its whole scope alive, including the
 * command's bytes, until the response is ready.
 */
class ResultWaiter<T> implements ProposalWaiter {
  readonly deadline: number;
  readonly #requests: Requests;
  readonly #errorOf: (refusal: Refusal) => QuorateError;
  readonly #answer: (applied: Applied) => Maybe<T>;
  readonly #answered = Promise.withResolvers<T>();

  constructor(
    requests: Requests,
    deadline: number,
    errorOf: (refusal: Refusal) => QuorateError,
    answer: (applied: Applied) => Maybe<T>,
  ) {
    this.#requests = requests;
    this.deadline = deadline;
    this.#errorOf = errorOf;
    this.#answer = answer;
  }

  get promise(): Promise<T> {
    return this.#answered.promise;
  }

  applied(applied: Applied): void {
    const { resolve, reject } = this.#answered;
    settle(resolve, reject, () => {
      if (!applied.outcome.ok) throw this.#errorOf(applied.outcome);
      return this.#requests.within(this.deadline, 'OUTCOME_UNKNOWN', this.#answer(applied));
    });
  }

  failed(error: QuorateError): void {
    this.#answered.reject(error);
  }
}

function assertExamined(subject: string, keys: number, max: number): void {
  if (keys > max)
    throw new QuorateError('TOO_MANY_OPS', `the ${subject} would examine at least ${keys} keys, at most ${max}`);
}

type ResultOf<K> = Extract<CommandResult, { kind: K }>;

export function unwrapResult<K extends CommandResult['kind']>({ outcome }: Applied, kind: K): ResultOf<K> {
  if (outcome.ok && outcome.result.kind === kind) return outcome.result as ResultOf<K>;
  throw new InvariantError('the result kind does not match the command', { kind });
}

/**
 * Rethrows the error of a read before a write. TIMEOUT becomes DEADLINE_EXCEEDED, which guarantees that the write
 * was never proposed.
 */
function asOfWrite(error: unknown): never {
  const isLate = error instanceof QuorateError && error.code === 'TIMEOUT';
  throw isLate ? new QuorateError('DEADLINE_EXCEEDED', 'no leader confirmed the read before the write in time') : error;
}

/**
 * Settles a promise with the result of `work`. An error other than QuorateError is a bug: the request is rejected so
 * that it does not hang, and the error is rethrown to stop the node.
 */
function settle<T>(
  resolve: (value: Maybe<T>) => void,
  reject: (error: QuorateError) => void,
  work: () => Maybe<T>,
): void {
  try {
    resolve(work());
  } catch (error) {
    if (error instanceof QuorateError) {
      reject(error);
      return;
    }
    reject(new QuorateError('OUTCOME_UNKNOWN', 'the member is stopping'));
    throw error;
  }
}

export function outcomeToError(refusal: Extract<CommandOutcome, { ok: false }>): QuorateError {
  return new QuorateError(refusal.code, refusal.detail);
}

/** Returns the opened cursor, or throws the error that prevented opening it. */
export function unwrapCursor<Cursor>(opened: Opened<Cursor>): Cursor {
  if (!opened.ok) throw outcomeToError(opened);
  return opened.cursor;
}
