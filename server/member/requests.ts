/**
 * Between a member's methods and the driver: what is proposed or read is answered exactly once, by its deadline, and
 * what goes wrong is told with an honest code.
 */
import { InvariantError } from '../lib/assert.js';
import type { Clock } from '../lib/clock.js';
import { createDeferred } from '../lib/deferred.js';
import { QuorateError } from '../lib/quorate-error.js';
import type { Action } from '../state/auth/authorize.js';
import { NOBODY } from '../state/model/caller.js';
import { denialOf } from '../state/auth/denial.js';
import { authorizeAtEntry, usesUnknownLease } from '../state/auth/entry-rules.js';
import type { Command, Stamp, TxnCommand } from '../state/model/command.js';
import type { Refusal } from '../state/model/refusal.js';
import type { Applied, CommandResult, Outcome } from '../state/model/result.js';
import type { Opened } from '../state/state-machine.js';
import { type Consistency, LINEARIZABLE } from './consistency.js';
import { assertGrantRoom } from './grant-room.js';
import type { Header, RequestOptions } from './member.js';
import { LIMITS } from '../node/limits.js';
import type { ProposalWaiter } from '../node/propose/proposals.js';
import type { RaftNode } from '../node/raft-node.js';

export type Maybe<T> = T | Promise<T>;

export interface Asking {
  readonly command: Command;
  /** Of a write of a session. */
  readonly stamp?: Stamp;
  readonly options: RequestOptions | undefined;
}

export interface PendingWrite<T> {
  readonly answer: Promise<T>;
  /** Nobody waits for it any more. What waits for a leader is not proposed then. */
  readonly abandon: () => void;
}

export class Requests {
  readonly #node: RaftNode;
  readonly #clock: Clock;
  readonly #clusterId: bigint;

  constructor(node: RaftNode, clock: Clock, clusterId: bigint) {
    this.#node = node;
    this.#clock = clock;
    this.#clusterId = clusterId;
  }

  /** Of an answer that speaks of `revision`. */
  header(revision: number): Header {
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
    const asked = this.ask({ command, options }, answer);
    options?.signal?.addEventListener('abort', () => asked.abandon(), { once: true });
    return asked.answer;
  }

  /** For whoever takes it back by hand: that is much cheaper than a signal, of which nothing is looked at here. */
  ask<T>(asking: Asking, answer: (applied: Applied) => Maybe<T>): PendingWrite<T> {
    const { command, options } = asking;
    if (!this.#needsFreshState(command, options)) return this.#propose(asking, answer);
    let isAbandoned = false;
    let abandon = (): void => {
      isAbandoned = true;
    };
    const allowed = this.allow(command, options).then(() => {
      if (isAbandoned) throw new QuorateError('CANCELED');
      const asked = this.#propose(asking, answer);
      ({ abandon } = asked);
      return asked.answer;
    });
    return { answer: allowed.catch(asOfWrite), abandon: () => abandon() };
  }

  #propose<T>({ command, stamp, options }: Asking, answer: (applied: Applied) => Maybe<T>): PendingWrite<T> {
    const waiting = new Waiting(this, this.deadline(options), answer);
    const { caller = NOBODY } = options ?? {};
    try {
      if (command.kind === 'txn') this.assertQuick(command);
      if (command.kind === 'grantAcquire') assertGrantRoom(this.#node.machine.grants, command);
      const { abandon } = this.#node.propose(command, waiting.deadline, waiting, { stamp, caller });
      return { answer: waiting.promise, abandon };
    } catch (error) {
      return { answer: Promise.reject(error), abandon: () => undefined };
    }
  }

  /** Throws TOO_MANY_OPS for a transaction whose compares would keep a member from everything else for too long: a write all members at once. */
  assertQuick(txn: TxnCommand): void {
    const keys = Math.round(this.#node.machine.comparedKeys(txn));
    if (keys <= LIMITS.comparedKeysMax) return;
    throw new QuorateError(
      'TOO_MANY_OPS',
      `its compares look at about ${keys} keys, at most ${LIMITS.comparedKeysMax}`,
    );
  }

  /**
   * Rejects unless whoever asks may do that. This member may be behind the change that allowed it, and whoever made the change has been
   * told that it is done: so nobody is refused without a second look.
   */
  async allow(action: Action, options: RequestOptions | undefined): Promise<void> {
    if (this.#needsFreshState(action, options)) await this.read(action, LINEARIZABLE, options, () => undefined);
  }

  /** For whoever was allowed to do it before. */
  assertAllowed(action: Action, options: RequestOptions | undefined): void {
    const refusal = this.#refusalOf(action, options);
    if (refusal?.code === 'PERMISSION_DENIED') {
      const detail = denialOf(this.#node.machine.auth, options?.caller ?? NOBODY, action);
      throw new QuorateError('PERMISSION_DENIED', detail || refusal.detail);
    }
    if (refusal !== undefined) throw errorOf(refusal);
  }

  #refusalOf(action: Action, options: RequestOptions | undefined): Refusal | undefined {
    const { machine } = this.#node;
    const caller = options?.caller ?? NOBODY;
    return machine.authorize(caller, action) ?? authorizeAtEntry(machine, caller, action);
  }

  /** Whether this member must catch up with the leader before it decides on the action. */
  #needsFreshState(action: Action, options: RequestOptions | undefined): boolean {
    if (this.#refusalOf(action, options) !== undefined) return true;
    return usesUnknownLease(this.#node.machine, options?.caller ?? NOBODY, action);
  }

  /** `look` runs as soon as this member's state is as fresh as it must be, if whoever asks may do `action` then. */
  read<T>(
    action: Action,
    consistency: Consistency,
    options: RequestOptions | undefined,
    look: () => Maybe<T>,
  ): Promise<T> {
    const deadline = this.deadline(options);
    const allowed = (): Maybe<T> => {
      this.assertAllowed(action, options);
      return look();
    };
    return new Promise((resolve, reject) => {
      const ready = (): void => settle(resolve, reject, () => this.within(deadline, 'TIMEOUT', allowed()));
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
   * An answer that takes slices or a look at the disk has the same deadline as the decision before it. `late` is what to
   * say when it does not come, and for a write (OUTCOME_UNKNOWN) whatever else keeps the answer away: it has happened.
   */
  within<T>(deadline: number, late: 'TIMEOUT' | 'OUTCOME_UNKNOWN' | 'TRANSFER_TIMEOUT', answer: Maybe<T>): Maybe<T> {
    if (!(answer instanceof Promise)) return answer;
    return new Promise<T>((resolve, reject) => {
      const refuse = (detail: string, cause?: unknown): void => reject(new QuorateError(late, detail, { cause }));
      const wait = Math.max(0, deadline - this.#clock.now());
      const timer = this.#clock.setTimer(() => refuse('not answered in time'), wait);
      const failed = (error: unknown): void => {
        // Neither a refusal nor the closed store of a member that stops: a bug or a broken disk, told as it is.
        if (!(error instanceof QuorateError) && this.#node.isServing) reject(error);
        else if (late === 'OUTCOME_UNKNOWN') refuse('done, but the answer cannot be told', error);
        else reject(error instanceof QuorateError ? error : new QuorateError('STOPPED', '', { cause: error }));
      };
      void answer.then(resolve, failed).then(() => timer.cancel());
    });
  }
}

/**
 * Whoever waits for what was proposed. No closure, because closures keep what others of their scope have seen: the command,
 * with all its bytes, for as long as the answer takes.
 */
class Waiting<T> implements ProposalWaiter {
  readonly deadline: number;
  readonly #requests: Requests;
  readonly #answer: (applied: Applied) => Maybe<T>;
  readonly #answered = createDeferred<T>();

  constructor(requests: Requests, deadline: number, answer: (applied: Applied) => Maybe<T>) {
    this.#requests = requests;
    this.deadline = deadline;
    this.#answer = answer;
  }

  get promise(): Promise<T> {
    return this.#answered.promise;
  }

  applied(applied: Applied): void {
    const { resolve, reject } = this.#answered;
    settle(resolve, reject, () => {
      if (!applied.outcome.ok) throw errorOf(applied.outcome);
      return this.#requests.within(this.deadline, 'OUTCOME_UNKNOWN', this.#answer(applied));
    });
  }

  failed(error: QuorateError): void {
    this.#answered.reject(error);
  }
}

export function resultOf<K extends CommandResult['kind']>(
  applied: Applied,
  kind: K,
): Extract<CommandResult, { kind: K }> {
  const { outcome } = applied;
  if (outcome.ok && isKind(outcome.result, kind)) return outcome.result;
  throw new InvariantError('a result of another kind than the command', { kind });
}

function isKind<K extends CommandResult['kind']>(
  result: CommandResult,
  kind: K,
): result is Extract<CommandResult, { kind: K }> {
  return result.kind === kind;
}

/** Nothing was proposed when a look at the rights was not confirmed in time. */
function asOfWrite(error: unknown): never {
  const isLate = error instanceof QuorateError && error.code === 'TIMEOUT';
  throw isLate ? new QuorateError('DEADLINE_EXCEEDED', 'no leader confirmed in time what the caller may do') : error;
}

/** A refusal is an answer; whatever else is thrown is a bug, which stops the node: nobody must wait for it in vain. */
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
    reject(new QuorateError('OUTCOME_UNKNOWN', 'the member stops'));
    throw error;
  }
}

export function errorOf(refusal: Extract<Outcome, { ok: false }>): QuorateError {
  return new QuorateError(refusal.code, refusal.detail);
}

/** Throws what the refusal says. */
export function cursorOf<Cursor>(opened: Opened<Cursor>): Cursor {
  if (!opened.ok) throw errorOf(opened);
  return opened.cursor;
}
