/**
 * Decides how many requests a client keeps in flight, and which waiting calls it drops. It does no I/O.
 *
 * It measures in rounds: a round lasts until as many requests have ended as were in flight at its start. By Little's
 * law, its duration is the mean response time, on which one slow request has little effect.
 *
 *     free        No limit. A slow cluster or an election does not end this state.
 *     limited     The response time grows while the throughput stays. The limit is what can still end in time.
 *     overloaded  Calls keep missing their deadlines. The limit keeps the cluster's queue short, so calls wait in the
 *                 client, where dropping them is cheap. As in CoDel (RFC 8289), the time in the queue decides a drop.
 *
 * Both limits end after a round in which no call had to wait.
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
  readonly requests: number;
}

const ROUNDS_KEPT = 4;
/** Added to every limit. It lets a small limit grow, so that the clients of a cluster converge on equal shares. */
const SPARE_REQUESTS = 8;
/** Longer timeouts, and calls without one, count as this long. */
const TIMEOUT_MS_MAX = 60_000;
/** Steps of the estimate of the usual timeout. Their ratio makes it converge on the lower quartile. */
const TIMEOUT_STEPS = { down: 0.85, up: 1.055 } as const;
/** Shares of the usual timeout: the response times that start and bound each state, and the longest wait in the client. */
const SHARES = { growing: 1 / 8, limited: 0.7, overloaded: 1 / 5, waiting: 1 / 4 } as const;
/** Bounds of the response time that an overloaded client aims at. A shorter one would leave the batches too small. */
const TARGET_MS = { min: 25, max: 100 } as const;
/** A round that is this many times as long as every earlier one may show a growing queue. */
const GROWTH_MIN = 1.15;
/** A round is late if it has one missed deadline per this many requests. */
const REQUESTS_PER_MISS = 8;
/** This many late rounds in a row show an overload. An election makes two rounds late. */
const LATE_ROUNDS = 3;
/** Calls are dropped for this long after a missed deadline. Then they wait again, in case they would now succeed. */
const DROPPING_MS = 10_000;
/** A limit does not outlast a pause of the application that is this long. */
const IDLE_MS = 1_000;
/** If a limit halves the throughput, the cluster is slow and not busy. The target then rises, and decays with each round. */
const SLOW_CLUSTER = { factor: 1.5, decay: 0.98, roundsMax: 8 } as const;

export class LoadControl {
  /** The lock calls that wait outside the session. */
  waitingLocks = 0;
  #state: 'free' | 'limited' | 'overloaded' = 'free';
  #limit = Infinity;
  #timeoutMs = TIMEOUT_MS_MAX;
  /** The latest rounds, newest first. */
  #rounds: readonly Round[] = [];
  #startedAt = 0;
  /** The requests in flight at the start of the current round, or 0 between rounds. */
  #expected = 0;
  #ended = 0;
  #missed = 0;
  #lateRounds = 0;
  #hasWaited = false;
  #dropsUntil = -Infinity;
  /** The longest timeout that a call has missed in this overload. */
  #missedMs = 0;
  /** The best throughput under the current limit, and for how many rounds it has been less than half of that. */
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

  /** Records the timeout of a new call. */
  called({ startedAt, deadlineAt }: WaitingCall): void {
    const [ms, usual] = [Math.min(Math.max(1, deadlineAt - startedAt), TIMEOUT_MS_MAX), this.#timeoutMs];
    this.#timeoutMs = ms < usual ? Math.max(ms, usual * TIMEOUT_STEPS.down) : Math.min(ms, usual * TIMEOUT_STEPS.up);
  }

  /** Records that a call has timed out. An unusually short timeout shows nothing about the load. */
  missed({ startedAt, deadlineAt }: WaitingCall): void {
    if (deadlineAt - startedAt < this.#timeoutMs / 2) return;
    this.#missed += 1;
    this.#missedMs = Math.max(this.#missedMs, deadlineAt - startedAt);
    this.#dropsUntil = deadlineAt + DROPPING_MS;
  }

  /** Records that a request is no longer in flight. */
  ended(): void {
    this.#ended += 1;
  }

  /** Starts a round, unless one is running. `waiting` counts the requests that did not fit into the session's window. */
  sent(now: number, inFlight: number, waiting: number): void {
    this.#hasWaited ||= waiting + this.waitingLocks > 0;
    if (this.#expected > 0) return;
    if (now > this.#startedAt + (this.#rounds[0]?.ms ?? 0) + IDLE_MS) this.#free();
    [this.#startedAt, this.#expected, this.#ended] = [now, inFlight, 0];
  }

  /** Ends the round if it is complete, and adjusts the limit. */
  update(now: number): void {
    if (this.#expected === 0 || this.#ended < this.#expected || now === this.#startedAt) return;
    const round = { ms: now - this.#startedAt, requests: this.#ended };
    const isGrowing = this.#isGrowing(round);
    this.#lateRounds = this.#missed * REQUESTS_PER_MISS >= round.requests ? this.#lateRounds + 1 : 0;
    this.#rounds = [round, ...this.#rounds.slice(0, ROUNDS_KEPT - 1)];
    const isCongested = isGrowing || (this.#state !== 'free' && (this.#hasWaited || this.#missed > 0));
    [this.#expected, this.#missed, this.#hasWaited] = [0, 0, false];
    if (this.#lateRounds >= (isCongested ? 1 : LATE_ROUNDS)) this.#state = 'overloaded';
    else if (!isCongested) return this.#free();
    else if (this.#state === 'free') this.#state = 'limited';
    this.#adjustLimit();
  }

  /** Decides whether a call that cannot be sent now is rejected, so that a later call takes its place. */
  drops(call: WaitingCall, now: number): boolean {
    const { startedAt, deadlineAt, isContinuation } = call;
    if (this.#state === 'free') return false;
    if (deadlineAt - now < this.#responseMs) {
      this.missed(call);
      return true;
    }
    const timeoutMs = deadlineAt - startedAt;
    // A call with a much longer timeout than those that fail, or with none, may still succeed.
    if (!this.isOverloaded || now > this.#dropsUntil || timeoutMs > 2 * this.#missedMs) return false;
    return now - startedAt > Math.max(timeoutMs, this.#timeoutMs) * SHARES.waiting * (isContinuation ? 2 : 1);
  }

  /** Forgets all measurements, because the member or the leader has changed. */
  reset(): void {
    this.#rounds = [];
    [this.#expected, this.#missed, this.#lateRounds] = [0, 0, 0];
    this.#free();
  }

  /** The shorter of the last two rounds, so that a stall does not count. */
  get #responseMs(): number {
    const [last, before = last] = this.#rounds;
    return Math.min(last?.ms ?? 0, before?.ms ?? 0);
  }

  #free(): void {
    this.#state = 'free';
    this.#limit = Infinity;
    if (this.#lateRounds === 0) this.#missedMs = 0;
    [this.#bestRate, this.#starvedRounds, this.#targetMsMin] = [0, 0, 0];
  }

  /** A growing queue raises the response time at the same throughput. A stall or a slower disk lowers the throughput. */
  #isGrowing(round: Round): boolean {
    const earlier = this.#rounds;
    if (round.ms < this.#timeoutMs * SHARES.growing || earlier.some(({ ms }) => GROWTH_MIN * ms > round.ms))
      return false;
    return earlier.some(({ ms }) => 2 * ms < round.ms) && rateOf([round]) > rateOf(earlier) / 2;
  }

  #adjustLimit(): void {
    const rates = this.#rounds.slice(0, 2).map((round) => rateOf([round]));
    const rate = Math.max(...rates);
    this.#bestRate = Math.max(this.#bestRate, Math.min(...rates));
    this.#starvedRounds = rate < this.#bestRate / 2 ? this.#starvedRounds + 1 : 0;
    if (this.#starvedRounds > SLOW_CLUSTER.roundsMax) return this.reset();
    this.#targetMsMin *= SLOW_CLUSTER.decay;
    if (this.#starvedRounds > 0) this.#targetMsMin = SLOW_CLUSTER.factor * this.#responseMs;
    const longMs = this.#timeoutMs * SHARES.limited;
    const shortMs = Math.max(this.#targetMsMin, Math.min(this.#timeoutMs * SHARES.overloaded, TARGET_MS.max));
    const targetMs = Math.max(TARGET_MS.min, this.isOverloaded ? Math.min(shortMs, longMs) : longMs);
    this.#limit = Math.ceil(rate * targetMs) + SPARE_REQUESTS;
  }
}

/** Returns the requests per millisecond. */
function rateOf(rounds: readonly Round[]): number {
  return rounds.reduce((sum, { requests }) => sum + requests, 0) / rounds.reduce((sum, { ms }) => sum + ms, 0);
}
