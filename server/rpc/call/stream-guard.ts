/**
 * Ends a client's stream when the member shuts down, when it loses its leader and the client requires one, or when the
 * client's authentication is no longer valid. As in etcd, a learner rejects every stream that uses these checks.
 */
import { QuorateError } from '../../lib/quorate-error.ts';
import type { AuthMember } from '../../member/auth/auth-member.ts';
import type { Member } from '../../member/member.ts';
import { type Caller, NOBODY } from '../../state/model/caller.ts';
import type { LeaderLoss } from './leader-loss.ts';
import type { LongCalls } from './long-calls.ts';
import type { CallInfo } from './unary-call.ts';

export interface StreamGuardDeps {
  readonly member: Pick<Member, 'isLearner'>;
  readonly longCalls: LongCalls;
  readonly leaderLoss: LeaderLoss;
  readonly auth: Pick<AuthMember, 'callerOf' | 'allow' | 'onCallerRevoked'>;
}

export class StreamGuard {
  readonly #deps: StreamGuardDeps;

  constructor(deps: StreamGuardDeps) {
    this.#deps = deps;
  }

  /** Returns the user that opened the stream, or NOBODY for an invalid token (`subscribe` ends such a stream). */
  callerOf(call: CallInfo): Caller {
    try {
      return this.#deps.auth.callerOf(call.credentials);
    } catch (error) {
      if (error instanceof QuorateError) return NOBODY;
      throw error;
    }
  }

  /**
   * Calls `end` at most once, possibly synchronously, when the stream must end: the member is a learner, shuts down or
   * lacks a required leader, or the user's login is no longer valid. A stream that `followsChanges`, such as a watch,
   * also ends on a lagging member. Returns a function that unsubscribes.
   */
  subscribe(call: CallInfo, end: (error: QuorateError) => void, { followsChanges = false } = {}): () => void {
    const subscriptions: (() => void)[] = [];
    let isOver = false;
    const unsubscribeAll = (): void => {
      isOver = true;
      for (const unsubscribe of subscriptions) unsubscribe();
    };
    const endOnce = (error: QuorateError): void => {
      if (isOver) return;
      unsubscribeAll();
      end(error);
    };
    if (this.#deps.member.isLearner) endOnce(new QuorateError('NOT_ON_LEARNER'));
    if (!isOver) subscriptions.push(this.#deps.longCalls.subscribe(endOnce));
    if (!isOver) subscriptions.push(this.#deps.leaderLoss.subscribe(call.requiresLeader, endOnce, followsChanges));
    if (!isOver) subscriptions.push(this.#subscribeToUser(call, endOnce));
    return unsubscribeAll;
  }

  #subscribeToUser(call: CallInfo, end: (error: QuorateError) => void): () => void {
    try {
      const caller = this.#deps.auth.callerOf(call.credentials);
      // End the stream unless the user is valid. The check is asynchronous: before it denies access, the member catches
      // up with the leader, because its own auth state may be stale.
      this.#deps.auth.allow({ kind: 'anyUser' }, { caller }).catch(end);
      return this.#deps.auth.onCallerRevoked(caller, end, call.credentials.token);
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      end(error);
      return () => undefined;
    }
  }
}
