/**
 * Ends a client's stream when the member shuts down, when it loses its leader and the client requires one, or when the
 * client's authentication is no longer valid. A learner rejects every stream, as in etcd.
 */
import { QuorateError } from '../../lib/quorate-error.js';
import type { AuthMember } from '../../member/auth/auth-member.js';
import type { Member } from '../../member/member.js';
import { type Caller, NOBODY } from '../../state/model/caller.js';
import type { LeaderLoss } from './leader-loss.js';
import type { LongCalls } from './long-calls.js';
import type { CallInfo } from './unary-call.js';

type StreamAuth = Pick<AuthMember, 'callerOf' | 'allow' | 'onCallerRevoked'>;

export interface StreamEndsParts {
  readonly member: Pick<Member, 'isLearner'>;
  readonly longCalls: LongCalls;
  readonly leaderLoss: LeaderLoss;
  readonly auth: StreamAuth;
}

export class StreamEnds {
  readonly #member: Pick<Member, 'isLearner'>;
  readonly #longCalls: LongCalls;
  readonly #leaderLoss: LeaderLoss;
  readonly #auth: StreamAuth;

  constructor({ member, longCalls, leaderLoss, auth }: StreamEndsParts) {
    this.#member = member;
    this.#longCalls = longCalls;
    this.#leaderLoss = leaderLoss;
    this.#auth = auth;
  }

  /** Returns the user that opened the stream. Returns NOBODY for an invalid token; `subscribe` then ends the stream. */
  callerOf(call: CallInfo): Caller {
    try {
      return this.#auth.callerOf(call.credentials);
    } catch (error) {
      if (error instanceof QuorateError) return NOBODY;
      throw error;
    }
  }

  /**
   * Calls `end` at most once, possibly synchronously, when the stream must end. Returns a function that unsubscribes.
   */
  attend(call: CallInfo, end: (error: QuorateError) => void): () => void {
    const forgets: (() => void)[] = [];
    let isOver = false;
    const over = (): void => {
      isOver = true;
      for (const forget of forgets) forget();
    };
    const endOnce = (error: QuorateError): void => {
      if (isOver) return;
      over();
      end(error);
    };
    if (this.#member.isLearner) endOnce(new QuorateError('NOT_ON_LEARNER'));
    if (!isOver) forgets.push(this.#longCalls.attend(endOnce));
    if (!isOver) forgets.push(this.#leaderLoss.attend(call.requiresLeader, endOnce));
    if (!isOver) forgets.push(this.#attendUser(call, endOnce));
    return over;
  }

  #attendUser(call: CallInfo, end: (error: QuorateError) => void): () => void {
    try {
      const caller = this.#auth.callerOf(call.credentials);
      // Reject a client that is not a valid user. This is asynchronous because the local auth state may be stale.
      this.#auth.allow({ kind: 'anyUser' }, { caller }).catch(end);
      return this.#auth.onCallerRevoked(caller, end);
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      end(error);
      return () => undefined;
    }
  }
}
