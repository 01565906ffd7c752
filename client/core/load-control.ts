/**
 * Decides which new calls an overloaded client drops. It does no I/O, and never delays a call.
 *
 * The evidence of an overload is the client's own backlog. A slower link, a stall, an outage or a burst raises the
 * backlog in one step. Only a load above the capacity raises it again and again while responses arrive. Other clients can
 * also keep the cluster's queue long without making it longer, so calls are also dropped during a streak of timeouts.
 * See contributing/adr/0047-load-shedding.md.
 */
import { clearlyExceeds } from './margin.ts';
import { Overload } from './overload.ts';
import { type CallTimes, TimeoutStreaks } from './timeout-streaks.ts';

/** A sample covers at least this time and this many responses. In the rates, older samples fade by `decay`. */
const SAMPLE = { ms: 50, responses: 8, decay: 0.75 } as const;
/** A sample with idle periods counts for at most this long, or for the sum of its response times. */
const IDLE_SAMPLE_MS = 1_000;
/** The estimate of the wait behind the backlog is at most this many measured response times. */
const WAIT_RESPONSES_MAX = 4;
/**
 * This many samples with a new peak show a queue, if each follows the last within `gap` response times. Two are
 * enough if calls wait in the client during both. After `likely` rises, a short streak of timeouts is enough.
 */
const RISES = { count: 4, likely: 3, gap: 6 } as const;
/** Responses this slow can follow an outage. A lower value would make harmless bursts look like an overload. */
const OUTAGE_RESPONSE_MS = 250;
/** The requests that a session has in flight. Further ones wait in the client. */
export const SESSION_WINDOW = 1_024;
/** Added to every limit. It lets a small limit grow, so that the clients of a cluster converge on equal shares. */
const SPARE_REQUESTS = 8;
const REQUESTS_PER_LOCK = 2;
/**
 * The limit aims at a response time that is the geometric mean of `ms` and the call's timeout, so calls with a short timeout
 * are dropped first. On a slow link, it aims at a multiple of the shortest response time.
 */
const TARGET = { ms: 25, overBase: 1.5 } as const;

export type LoadKind = 'read' | 'write' | 'fenced' | 'lock';

interface TimedCall extends CallTimes {
  /** Undefined for a request that is never dropped. */
  readonly loadKind: LoadKind | undefined;
}

/** The growth of the backlog, as of its latest peak. */
interface Growth {
  readonly at: number;
  readonly rises: number;
  /** The backlog, plus the calls that have timed out in it without being sent. */
  readonly surplus: number;
  readonly responseMs: number;
  /** Whether the backlog rose while calls waited in the client. */
  readonly isQueued: boolean;
}

interface Sample {
  readonly startedAt: number;
  responses: number;
  /** The sum of the response times. */
  totalMs: number;
  /** The shortest response time. */
  fastestMs: number;
  /** The calls that have timed out without being sent. */
  expired: number;
  /** The requests that the dropped calls would have made. */
  dropped: number;
}

/** The state of the session at the end of a sample. */
interface Reading {
  readonly backlog: number;
  readonly responseMs: number;
  /** Whether calls wait in the client. */
  readonly isQueued: boolean;
  /** Whether the rate of responses has dropped sharply. */
  readonly isInterrupted: boolean;
}

export class LoadControl {
  /** The calls that wait for their first response. */
  readonly pending: Record<LoadKind, number> = { read: 0, write: 0, fenced: 0, lock: 0 };
  /** The lock calls that wait outside the session. */
  waitingLocks = 0;
  /** Returns the number of the session's unanswered requests. */
  requests = (): number => 0;
  #sample = emptySample(-Infinity);
  /** Fading sums of the samples. */
  #recent = { ms: 0, responses: 0, dropped: 0 };
  #growth: Growth | undefined;
  /** Sums of the samples since the backlog began to grow, and the highest rate of responses, per millisecond. */
  #duringGrowth = { ms: 0, responses: 0, expired: 0, bestRate: 0 };
  /** The shortest response time since the link last became slow. */
  #baseMs = Infinity;
  #overload: Overload | undefined;
  readonly #streaks = new TimeoutStreaks<LoadKind>();

  /** Records the response to a request of the session, even if the request has timed out. */
  answered(request: CallTimes, now: number): void {
    const responseMs = now - request.startedAt;
    this.#sample.responses += 1;
    this.#sample.totalMs += responseMs;
    this.#sample.fastestMs = Math.min(this.#sample.fastestMs, responseMs);
    this.#streaks.answered(request, now);
  }

  /** Records a request that has succeeded, or a lock call that has ended before its deadline. */
  succeeded(call: TimedCall): void {
    if (call.loadKind !== undefined) this.#streaks.succeeded(call.loadKind, call);
  }

  /** Records a call that has timed out. That shows nothing if the cluster was silent all the while. */
  missed(call: TimedCall, wasSent: boolean): void {
    const { startedAt, deadlineAt, loadKind } = call;
    if (!wasSent) this.#sample.expired += 1;
    if (loadKind !== undefined) this.#streaks.missed(loadKind, call);
    if (this.#sample.startedAt >= startedAt) this.#overload?.missed(deadlineAt - startedAt);
  }

  /** Called after a batch of responses. */
  responded(now: number): void {
    const { startedAt, responses, totalMs, fastestMs, expired, dropped } = this.#sample;
    if (now - startedAt < SAMPLE.ms || responses < SAMPLE.responses) return;
    this.#sample = emptySample(now);
    const responseMs = totalMs / responses;
    const recent = this.#recent;
    const ms = Math.min(now - startedAt, Math.max(totalMs, IDLE_SAMPLE_MS));
    const backlog = this.requests() + this.waitingLocks;
    const isQueued = expired > 0 || backlog > SESSION_WINDOW;
    // A queue in the cluster keeps the responses coming, whereas a stall or a slower link interrupts them.
    const isInterrupted = !isQueued && responses / ms < this.#rate / 2;
    this.#duringGrowth.ms += ms;
    this.#duringGrowth.responses += responses;
    this.#duringGrowth.expired += expired;
    recent.ms = (recent.ms + ms) * SAMPLE.decay;
    recent.responses = (recent.responses + responses) * SAMPLE.decay;
    recent.dropped = (recent.dropped + dropped) * SAMPLE.decay;
    this.#baseMs = Math.min(this.#baseMs, responseMs);
    const overload = this.#overloadAt(now);
    if (overload !== undefined || (this.#growth?.rises ?? 0) >= RISES.likely) this.#streaks.sawQueue(now);
    overload?.responded(now, responses);
    if (this.#grows(now, { backlog, responseMs, isQueued, isInterrupted })) {
      this.#overload ??= new Overload(now);
      this.#overload.grew(now, this.#capacity);
      this.#overload.missed(Math.min(backlog / this.#capacity, responseMs * WAIT_RESPONSES_MAX));
    } else if (overload !== undefined) {
      const load = this.#rate + recent.dropped / recent.ms;
      const requests = responses + dropped;
      const { isLinkSlow } = overload.sampled({ ms, fastestMs, requests, rate: this.#rate, load });
      if (isLinkSlow) this.#baseMs = responseMs;
    }
  }

  /**
   * Decides whether a new call is dropped. A kind with a small part of the backlog is spared,
   * and so is a call with a longer timeout than those that fail.
   */
  drops(now: number, timeoutMs: number, kind: LoadKind): boolean {
    const overload = this.#overloadAt(now);
    if (this.requests() === 0) {
      overload?.idle();
      this.#streaks.idle(now);
    }
    const missedMs = Math.max(overload?.missedMs ?? 0, this.#streaks.failingMs(kind, now) ?? 0);
    if (missedMs === 0 || clearlyExceeds(timeoutMs, missedMs)) return false;
    const linkMs = Math.min(this.#baseMs * TARGET.overBase, timeoutMs / 2);
    const targetMs = Math.max(Math.sqrt(timeoutMs * TARGET.ms), linkMs);
    const limit = this.#rate * targetMs + SPARE_REQUESTS;
    const { read, write, fenced, lock } = this.pending;
    const cost = kind === 'lock' ? REQUESTS_PER_LOCK : 1;
    const largest = Math.max(read, write, fenced, lock * REQUESTS_PER_LOCK);
    if (Math.max(this.requests(), largest) < limit || this.pending[kind] * cost <= largest / 2) return false;
    this.#sample.dropped += cost;
    this.#streaks.dropped(kind);
    overload?.dropped(now, timeoutMs);
    return true;
  }

  /** Called when the member or the leader has changed. An overload continues, because its load is still there. */
  reset(now: number): void {
    this.#sample = emptySample(now);
    this.#growth = undefined;
    this.#overload?.interrupted();
  }

  get #rate(): number {
    const { responses, ms } = this.#recent;
    return ms === 0 ? 0 : responses / ms;
  }

  /** The rate of responses while the backlog grew. An earlier pause lowers `bestRate`, and a stall lowers the mean. */
  get #capacity(): number {
    const { ms, responses, bestRate } = this.#duringGrowth;
    return Math.max(bestRate, responses / ms);
  }

  #overloadAt(now: number): Overload | undefined {
    if (this.#overload?.hasEnded(now)) this.#overload = undefined;
    return this.#overload;
  }

  /** Returns whether this sample shows a growing queue. */
  #grows(now: number, { backlog, responseMs, isQueued, isInterrupted }: Reading): boolean {
    const peak = this.#growth;
    this.#duringGrowth.bestRate = Math.max(this.#duringGrowth.bestRate, this.#rate);
    const surplus = backlog + this.#duringGrowth.expired;
    const isHigher = peak !== undefined && clearlyExceeds(surplus, peak.surplus);
    // A backlog that neither waits in the client nor delays the responses only shows a rising load.
    if (isHigher && (isQueued || clearlyExceeds(responseMs, peak.responseMs))) {
      // An interrupted sample adds no rise. It does not reset `rises` either, because a shared queue also has gaps.
      this.#growth = { at: now, rises: isInterrupted ? peak.rises : peak.rises + 1, surplus, responseMs, isQueued };
      return isQueued ? peak.isQueued : !isInterrupted && this.#growth.rises >= RISES.count;
    }
    const isOutdated =
      peak === undefined ||
      surplus < peak.surplus / 2 ||
      // A peak from the very slow responses after an outage is replaced, or it would hide all later growth.
      (!isQueued && peak.responseMs > OUTAGE_RESPONSE_MS && responseMs < peak.responseMs / 2) ||
      now - peak.at > RISES.gap * (peak.responseMs + SAMPLE.ms);
    if (isOutdated) {
      this.#growth = { at: now, rises: 0, surplus: backlog, responseMs, isQueued: false };
      this.#duringGrowth = { ms: 0, responses: 0, expired: 0, bestRate: this.#rate };
    }
    return false;
  }
}

function emptySample(startedAt: number): Sample {
  return { startedAt, responses: 0, totalMs: 0, fastestMs: Infinity, expired: 0, dropped: 0 };
}
