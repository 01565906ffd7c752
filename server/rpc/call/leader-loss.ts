/**
 * Ends the streams that were opened with `hasleader: true` once this member has had no leader for three election
 * timeouts, so that their clients fail over to another member. All streams share one timer.
 */
import type { Clock, Timer } from '../../lib/clock.js';
import { QuorateError } from '../../lib/quorate-error.js';
import type { Member } from '../../member/member.js';

/** The number of election timeouts without a leader after which streams are ended, as in etcd. */
const ELECTIONS = 3;

const noop = (): void => undefined;

export class LeaderLoss {
  readonly #member: Pick<Member, 'expectsLeader'>;
  readonly #listeners = new Set<() => void>();
  #timer: Timer | undefined;
  #isStopped = false;

  constructor(member: Pick<Member, 'expectsLeader' | 'onReadyChange'>, clock: Clock, electionMs: number) {
    this.#member = member;
    member.onReadyChange((isReady) => {
      this.#timer?.cancel();
      this.#timer =
        isReady || this.#isStopped ? undefined : clock.setTimer(() => this.#notify(), ELECTIONS * electionMs);
    });
  }

  /**
   * Calls `lost` at most once when the leader is lost, or synchronously if no leader is expected. Does nothing unless
   * `requiresLeader` is true. Returns a function that unsubscribes.
   */
  subscribe(requiresLeader: boolean, lost: (error: QuorateError) => void): () => void {
    if (!requiresLeader) return noop;
    const notify = (): void => lost(new QuorateError('NO_LEADER'));
    if (!this.#member.expectsLeader) {
      notify();
      return noop;
    }
    this.#listeners.add(notify);
    return () => void this.#listeners.delete(notify);
  }

  /** Cancels the timer at shutdown. */
  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  #notify(): void {
    const listeners = [...this.#listeners];
    this.#listeners.clear();
    for (const listener of listeners) listener();
  }
}
