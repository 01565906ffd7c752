/**
 * Why this member ends a client's stream by itself: it stops, there is no leader where the client wants one, or the client is no user any
 * more. A learner refuses every stream, as in etcd.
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

  /** Who opened the stream. NOBODY also for one with a token that is no good: attend() ends it. */
  callerOf(call: CallInfo): Caller {
    try {
      return this.#auth.callerOf(call.credentials);
    } catch (error) {
      if (error instanceof QuorateError) return NOBODY;
      throw error;
    }
  }

  /** `end` is called once at most, perhaps before this returns. Returns how to tell that the stream is over. */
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
      // Who may not even look is told so; this member may have to ask first whether that is still so.
      this.#auth.allow({ kind: 'anyUser' }, { caller }).catch(end);
      return this.#auth.onCallerRevoked(caller, end);
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      end(error);
      return () => undefined;
    }
  }
}
