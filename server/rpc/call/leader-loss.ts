/**
 * Ends streams once this member has not been serving for three election timeouts, so that their clients fail over to
 * another member. Streams that open later end after at most the same time. All streams share one timer.
 */
import type { Clock, Timer } from '../../lib/clock.ts';
import { QuorateError } from '../../lib/quorate-error.ts';
import { type Member, READY_ELECTIONS } from '../../member/member.ts';

type Source = Pick<Member, 'expectsLeader' | 'servingState' | 'onServingChange'>;

interface Subscription {
  readonly requiresLeader: boolean;
  readonly end: (error: QuorateError) => void;
}

const noop = (): void => undefined;

export class LeaderLoss {
  readonly #member: Source;
  readonly #clock: Clock;
  readonly #electionMs: number;
  readonly #subscriptions = new Set<Subscription>();
  #timer: Timer | undefined;
  #isStopped = false;

  constructor(member: Source, clock: Clock, electionMs: number) {
    this.#member = member;
    this.#clock = clock;
    this.#electionMs = electionMs;
    member.onServingChange(() => this.#updateTimer());
  }

  /**
   * Calls `end` at most once. A stream that `requiresLeader` ends on a leaderless or lagging member, and synchronously if
   * no leader is expected. A stream that only `followsChanges` ends on a lagging member, but outlasts the loss of the
   * leader, as in etcd. Returns a function that unsubscribes.
   */
  subscribe(requiresLeader: boolean, end: (error: QuorateError) => void, followsChanges = false): () => void {
    if (!requiresLeader && !followsChanges) return noop;
    if (requiresLeader && !this.#member.expectsLeader) {
      end(new QuorateError('NO_LEADER'));
      return noop;
    }
    return this.#add({ requiresLeader, end });
  }

  /** Like `subscribe` for a stream that requires a leader, but a stream that opens during an election is accepted. */
  subscribeWithGrace(end: (error: QuorateError) => void): () => void {
    return this.#add({ requiresLeader: true, end });
  }

  #add(subscription: Subscription): () => void {
    this.#subscriptions.add(subscription);
    this.#updateTimer();
    return () => void this.#subscriptions.delete(subscription);
  }

  /** Cancels the timer at shutdown. */
  stop(): void {
    this.#isStopped = true;
    this.#updateTimer();
  }

  #updateTimer(): void {
    if (this.#isStopped || this.#member.servingState === 'serving') {
      this.#timer?.cancel();
      this.#timer = undefined;
    } else this.#timer ??= this.#clock.setTimer(() => this.#endStreams(), READY_ELECTIONS * this.#electionMs);
  }

  #endStreams(): void {
    this.#timer = undefined;
    const isLagging = this.#member.servingState === 'lagging';
    for (const subscription of [...this.#subscriptions]) {
      if (!isLagging && !subscription.requiresLeader) continue;
      this.#subscriptions.delete(subscription);
      // etcd's Go client cancels a watch after "no leader", but resumes it after any other UNAVAILABLE error.
      subscription.end(isLagging ? new QuorateError('TIMEOUT', 'this member lags') : new QuorateError('NO_LEADER'));
    }
  }
}
