/**
 * Decides how many requests a client keeps in flight, and which waiting calls it drops. It does no I/O.
 *
 * It measures in rounds: a round lasts until as many requests have ended as were in flight at its start. By Little's
 * law, its duration is the mean response time, on which one slow request has little effect.
 *
 *     free        No limit.
 *     limited     The response time has grown. The limit is what could end in time at the recent throughput.
 *     overloaded  Calls miss their deadlines while responses arrive. The limit keeps the cluster's queue short, so calls
 *                 wait in the client, where dropping them is cheap. As in CoDel (RFC 8289), their wait decides that.
 *
 * Both limits end when no call has had to wait for a second.
 */

/** A call that has not been sent yet. */
export interface WaitingCall {
  readonly startedAt: number;
  readonly deadlineAt: number;
  /** Whether the call continues work under a lock. It may then wait twice as long, so that new work is dropped first. */
  readonly isContinuation?: boolean;
}

interface Round {
  readonly ms: number;
  readonly ended: number;
}

const ROUNDS_KEPT = 4;
/** Added to every limit. It lets a small limit grow, so that the clients of a cluster converge on equal shares. */
const SPARE_REQUESTS = 8;
/** Longer timeouts, and calls without one, count as this long. */
const TIMEOUT_MS_MAX = 60_000;
/** Steps of the estimate of the usual timeout. Their ratio makes it converge on the lower quartile. */
const TIMEOUT_STEPS = { down: 0.85, up: 1.055 } as const;
/** Shares of the usual timeout: the shortest slow round, the targets for the response time, and the longest wait. */
const SHARES = { slow: 1 / 8, queued: 0.7, overloaded: 1 / 5, waiting: 1 / 4 } as const;
/** Bounds of the response time that an overloaded client aims at. A shorter one would leave the batches too small. */
const TARGET_MS = { min: 25, max: 100 } as const;
/** A slow round takes this many times as long as the shortest and the longest of the earlier rounds. */
const GROWTH = { overShortest: 2, overLongest: 1.15 } as const;
/** A round is late if it has one missed deadline per this many requests. */
const REQUESTS_PER_MISS = 8;
/** Without a slow round before them, this many late rounds in a row show an overload. An election causes up to two. */
const LATE_ROUNDS = 3;
/** Calls are dropped for this long after a missed deadline. Then they wait again, in case they would now succeed. */
const DROPPING_MS = 10_000;
/** A limit ends this long after the last sign of load. */
const CALM_MS = 1_000;
/**
 * If a limit cuts the throughput to `share` and still misses its target for `rounds`, the cluster is slow and not busy. The
 * target then rises by `factor`, and decays with each round. After `roundsMax`, the limit ends. A larger `share` would also
 * apply to a client that has only lost throughput to other clients.
 */
const SLOW_CLUSTER = { share: 1 / 4, rounds: 3, factor: 1.5, decay: 0.98, roundsMax: 8 } as const;

export class LoadControl {
  /** The lock calls that wait outside the session. */
  waitingLocks = 0;
  /** The requests that did not fit into the session's window, as of the last frame or batch of responses. */
  waitingRequests = 0;
  #state: 'free' | 'limited' | 'overloaded' = 'free';
  #limit = Infinity;
  #timeoutMs = TIMEOUT_MS_MAX;
  /** The latest rounds, newest first. */
  #rounds: readonly Round[] = [];
  /** The current round. `expected` counts the requests in flight at its start, and is 0 between rounds. */
  #round = { startedAt: 0, expected: 0, ended: 0, missed: 0 };
  #respondedAt = -Infinity;
  /** When a call last had to wait or missed its deadline, or a round was slow. Infinity from a reset until the next send. */
  #loadedAt = -Infinity;
  /** The response time without a queue: the least that two rounds in a row have stayed within. */
  #baseMs = Infinity;
  #lateRounds = 0;
  /** The latest missed deadline, and the longest timeout that was missed. */
  #missedAt = -Infinity;
  #missedMs = 0;
  /** Whether the response time has grown at the same throughput, which only a queue causes. */
  #hasQueue = false;
  /** The best throughput in this overload, and for how many rounds it has been far below that. */
  #bestRate = 0;
  #starvedRounds = 0;
  #targetMsMin = 0;

  /** How many requests may be in flight. */
  get limit(): number {
    return this.#limit;
  }

  get isOverloaded(): boolean {
    return this.#state === 'overloaded';
  }

  /** Records a new call. It does not wait for the end of a slow round, because a busy process may not get that far. */
  called({ startedAt, deadlineAt }: WaitingCall): void {
    const [ms, usual] = [Math.min(Math.max(1, deadlineAt - startedAt), TIMEOUT_MS_MAX), this.#timeoutMs];
    this.#timeoutMs = ms < usual ? Math.max(ms, usual * TIMEOUT_STEPS.down) : Math.min(ms, usual * TIMEOUT_STEPS.up);
    const round = this.#round;
    if (this.#state !== 'free') {
      if (this.waitingLocks === 0 && startedAt > this.#loadedAt + CALM_MS) this.#enter('free');
    } else if (round.expected > 0 && this.#isSlow(startedAt - round.startedAt)) {
      this.#loadedAt = startedAt;
      this.#enter('limited');
    }
  }

  /** Records a missed deadline. It shows no overload if the timeout was unusually short, or the cluster was silent. */
  missed({ startedAt, deadlineAt }: WaitingCall): void {
    const ms = deadlineAt - startedAt;
    if (ms < this.#timeoutMs / 2 || this.#respondedAt < startedAt + ms / 2) return;
    this.#round.missed += 1;
    this.#missedAt = deadlineAt;
    this.#loadedAt = Math.max(this.#loadedAt, deadlineAt);
    this.#missedMs = Math.max(this.#missedMs, ms);
    if (this.#state === 'limited' && this.#isLate) this.#enter('overloaded');
  }

  /** Records that a request is no longer in flight. */
  ended(): void {
    this.#round.ended += 1;
  }

  /** Starts a round, unless one is running. `waiting` counts the requests that did not fit into the session's window. */
  sent(now: number, inFlight: number, waiting: number): void {
    const round = this.#round;
    this.waitingRequests = waiting;
    if (waiting + this.waitingLocks > 0 || this.#loadedAt === Infinity) this.#loadedAt = now;
    if (round.expected === 0) [round.startedAt, round.expected, round.ended] = [now, inFlight, 0];
  }

  /** Called after a batch of responses. Ends the round if it is complete, and adjusts the limit. */
  responded(now: number): void {
    this.#respondedAt = now;
    const { startedAt, expected, ended } = this.#round;
    const ms = now - startedAt;
    // Behind a growing queue, each complete round would take longer than the one before.
    const isCutShort = ended > 0 && this.#isLate && ms > this.#timeoutMs / 2;
    if (expected === 0 || (ended < expected && !isCutShort) || ms === 0) return;
    const isSlow = this.#isSlow(ms);
    if (isSlow) this.#loadedAt = now;
    this.#hasQueue ||= isSlow && ended / ms > rateOf(this.#rounds) / 2;
    this.#lateRounds = this.#isLate ? this.#lateRounds + 1 : 0;
    this.#baseMs = Math.min(this.#baseMs, Math.max(ms, this.#rounds[0]?.ms ?? Infinity));
    this.#rounds = [{ ms, ended }, ...this.#rounds.slice(0, ROUNDS_KEPT - 1)];
    this.#round = { startedAt: now, expected: 0, ended: 0, missed: 0 };
    if (this.isOverloaded && this.#isStarved()) return this.#forget();
    if (this.#lateRounds >= LATE_ROUNDS) this.#enter('overloaded');
    else this.#enter(isSlow && this.#state === 'free' ? 'limited' : this.#state);
  }

  /** Decides whether a call that cannot be sent now is rejected, so that a later call takes its place. */
  drops(call: WaitingCall, now: number): boolean {
    const { startedAt, deadlineAt, isContinuation } = call;
    if (this.#state === 'free') return false;
    this.#loadedAt = Math.max(this.#loadedAt, now);
    if (deadlineAt - now < this.#responseMs) {
      this.missed(call);
      return true;
    }
    const timeoutMs = deadlineAt - startedAt;
    const waitMsMax = Math.max(timeoutMs, this.#timeoutMs) * SHARES.waiting * (isContinuation ? 2 : 1);
    return now - startedAt > waitMsMax && this.mayDrop(timeoutMs, now);
  }

  /** A call with a much longer timeout than those that fail, or with none, may still succeed. */
  mayDrop(timeoutMs: number, now: number): boolean {
    return this.isOverloaded && now <= this.#missedAt + DROPPING_MS && timeoutMs <= 2 * this.#missedMs;
  }

  /** Called when the member or the leader has changed. An overload keeps its limit, because its load is still there. */
  reset(): void {
    this.waitingRequests = 0;
    if (!this.isOverloaded && !this.#hasQueue) return this.#forget();
    [this.#round.expected, this.#round.missed, this.#loadedAt] = [0, 0, Infinity];
  }

  #forget(): void {
    [this.#rounds, this.#lateRounds, this.#round.expected, this.#round.missed] = [[], 0, 0, 0];
    this.#baseMs = Infinity;
    this.#enter('free');
  }

  /** The shorter of the last two rounds, so that a stall does not count. */
  get #responseMs(): number {
    return Math.min(this.#rounds[0]?.ms ?? 0, this.#rounds[1]?.ms ?? 0);
  }

  get #isLate(): boolean {
    return this.#round.missed * REQUESTS_PER_MISS >= Math.max(this.#round.expected, SPARE_REQUESTS);
  }

  #isSlow(roundMs: number): boolean {
    if (roundMs < this.#timeoutMs * SHARES.slow) return false;
    if (this.#rounds.some(({ ms }) => roundMs < GROWTH.overLongest * ms)) return false;
    return this.#rounds.some(({ ms }) => roundMs > GROWTH.overShortest * ms);
  }

  /** Raises the target while the limit costs throughput. Returns true if that has not helped. */
  #isStarved(): boolean {
    const rate = rateOf(this.#rounds);
    this.#bestRate = Math.max(this.#bestRate, rate);
    const isStarved = rate < this.#bestRate * SLOW_CLUSTER.share && this.#responseMs > this.#targetMs;
    this.#starvedRounds = isStarved ? this.#starvedRounds + 1 : 0;
    this.#targetMsMin *= SLOW_CLUSTER.decay;
    if (this.#starvedRounds >= SLOW_CLUSTER.rounds) this.#targetMsMin = SLOW_CLUSTER.factor * this.#responseMs;
    return this.#starvedRounds > SLOW_CLUSTER.roundsMax;
  }

  /** The response time at which the limit aims. */
  get #targetMs(): number {
    const longMs = this.#timeoutMs * (this.isOverloaded || this.#hasQueue ? SHARES.queued : 1);
    const queueMs = Math.min(this.#timeoutMs * SHARES.overloaded, TARGET_MS.max);
    // The base of a client that has started during the overload includes the queue of the other clients.
    const latencyMs = Math.min(SLOW_CLUSTER.factor * this.#baseMs, this.#timeoutMs * SHARES.waiting);
    const shortMs = Math.max(queueMs, this.#targetMsMin, latencyMs);
    return Math.max(TARGET_MS.min, this.isOverloaded ? Math.min(shortMs, longMs) : longMs);
  }

  #enter(state: 'free' | 'limited' | 'overloaded'): void {
    this.#state = state;
    if (state === 'free') {
      [this.#limit, this.#hasQueue, this.#bestRate, this.#starvedRounds, this.#targetMsMin] = [
        Infinity,
        false,
        0,
        0,
        0,
      ];
      if (this.#lateRounds === 0) this.#missedMs = 0;
      return;
    }
    // A stall lowers the throughput of one round, which must not limit a client that has no overload.
    const rate = this.isOverloaded
      ? rateOf(this.#rounds.slice(0, 2))
      : Math.max(...this.#rounds.map((round) => rateOf([round])));
    this.#limit = Math.ceil(rate * this.#targetMs) + SPARE_REQUESTS;
  }
}

/** Returns how many requests ended per millisecond. */
function rateOf(rounds: readonly Round[]): number {
  return rounds.reduce((sum, { ended }) => sum + ended, 0) / rounds.reduce((sum, { ms }) => sum + ms, 0);
}
