/**
 * Bookkeeping for a session's requests: which to send next, their numbers, and their outcomes. It does no I/O.
 *
 * A write keeps its sequence number across retries until the state machine reports its result. If the caller cancels a
 * write that was already sent, a no-op (a "void") with the same sequence number replaces it in any retry. Either the
 * write or the void is applied, never both, so the sequence has no gap.
 *
 * States of a request: fresh -> inFlight -> over. After a retryable failure or a broken stream, it goes from inFlight
 * to again, and is resent in sequence order.
 */
import type { Random } from '../lib/random.ts';
import { Queue } from '../lib/queue.ts';
import { backoffMs } from './backoff.ts';
import { WheelEntry } from './deadline-wheel.ts';
import { NOTHING_SENT, type Outcome, outcomeAfter } from './outcome.ts';
import { SequenceWindow } from './sequence-window.ts';

/** Canceled requests stay in the send queues until this many have accumulated, and are then removed in one pass. */
const ABANDONED_MAX = 1_024;
/** When not all requests fit, reads get one place in this many, so that a flood of writes cannot starve them. */
const PLACES_PER_READ = 4;

export abstract class LedgerEntry extends WheelEntry {
  abstract readonly isWrite: boolean;
  /** An upper bound on the request's encoded size in a frame. */
  abstract readonly frameBytesMax: number;
  /** Whether the request is a long poll, whose reply only comes when an event occurs, such as a lock being granted. */
  readonly isLongPoll: boolean = false;
  /** Marks a long poll that blocks no caller, such as for the loss of a lock. It is sent after all other requests. */
  readonly isLowPriority: boolean = false;
  /** The write's sequence number in the session. 0 for reads and for writes that were never sent. */
  sequence = 0;
  /** The request number of the latest attempt. Replies are matched to requests by this number. */
  number = 0;
  /** The request number of the write that this no-op replaced. A late reply with that number is still accepted. */
  replacedNumber = 0;
  place: 'fresh' | 'inFlight' | 'again' | 'over' = 'fresh';
  /** How many times the request was sent, not counting the no-op that may replace a write. */
  attempts = 0;
  /** What is known about whether the request was applied, combined over all of its finished sends. */
  outcome: Outcome = NOTHING_SENT;
  isVoid = false;
  /**
   * The error with which a retry of this write was rejected. It is reported only after a no-op with the same sequence
   * number proves that no earlier attempt was applied. Undefined if the caller gave up on the write.
   */
  refusal: Refusal | undefined;

  /** Turns this write into a no-op (a "void") that keeps its sequence number. */
  becomeVoid(): void {
    this.isVoid = true;
  }
}

/** A member's error reply to a session request. */
export interface Refusal {
  readonly code: string;
  /** The error text, identical to etcd's if etcd has the same error. */
  readonly message: string;
  /** A human-readable explanation, such as the offending value and its limit. */
  readonly detail: string;
  /** The outcome of this attempt only. Earlier attempts of the same write may differ. */
  readonly outcome: Outcome;
  readonly retryable: boolean;
  /** The member's store revision when it rejected the request, or 0 if the member is too old to send it. */
  readonly revision: number;
}

export interface SessionLimits {
  /** The maximum number of write replies that the server caches for the session. */
  readonly windowReplies: number;
  /** The maximum number of unanswered requests on a stream. At this limit, the member stops reading. */
  readonly requestsInFlight: number;
}

/** The effect of an error reply: none, the request is retried (`again`), it fails, or the whole session has expired. */
export type Verdict = 'ignored' | 'again' | 'rejected' | 'expired';

export class SessionLedger<Entry extends LedgerEntry> {
  readonly #random: Random;
  readonly #freshWrites = new Queue<Entry>();
  readonly #freshReads = new Queue<Entry>();
  /** Writes to resend, sorted by sequence number. */
  readonly #writeRetries: Entry[] = [];
  readonly #readRetries = new Queue<Entry>();
  /** Long polls to send or resend. They get at most half of the in-flight limit, so that other requests have room. */
  readonly #longPolls = new Queue<Entry>();
  /** Low-priority long polls to send or resend. They get at most a quarter of the in-flight limit. */
  readonly #lowPriorityPolls = new Queue<Entry>();
  /** Every send queue except `#writeRetries`. */
  readonly #queues = [this.#readRetries, this.#longPolls, this.#lowPriorityPolls, this.#freshWrites, this.#freshReads];
  /** Maps request numbers to unanswered requests. A write that a no-op replaced appears under both numbers. */
  readonly #inFlight = new Map<number, Entry>();
  /** How many of those are not long polls. */
  #due = 0;
  /** Sent writes without a final result, indexed by sequence number modulo `SessionLimits.windowReplies`. */
  #open: (Entry | undefined)[] = [];
  #window = new SequenceWindow(1);
  #requestsInFlightMax = 1;
  #number = 0;
  #cancels: number[] = [];
  #refusals = 0;
  #backoffUntil = 0;
  /** An upper bound on the number of canceled requests that are still in the send queues. */
  #abandoned = 0;

  constructor(random: Random) {
    this.#random = random;
  }

  /** The sequence number up to which all writes are applied or abandoned. */
  get settled(): number {
    return this.#window.settled;
  }

  /** The highest sequence number that the cluster has reported as applied. */
  get lastApplied(): number {
    return this.#window.lastApplied;
  }

  get inFlightCount(): number {
    return this.#inFlight.size;
  }

  /** Whether a request other than a long poll is in flight, so that a reply is expected soon. */
  get isReplyDue(): boolean {
    return this.#due > 0;
  }

  /** The number of requests that are queued to be sent or resent. */
  get waitingCount(): number {
    return this.#queues.reduce((count, { length }) => count + length, this.#writeRetries.length);
  }

  /** The number of requests that are unsent or in flight, without long polls. */
  get backlog(): number {
    return this.#due + this.#freshWrites.length + this.#freshReads.length;
  }

  /** Returns the request in flight that has this number. */
  find(number: number): Entry | undefined {
    return this.#inFlight.get(number);
  }

  /** The end of the current backoff. Failed requests are not resent before this time. */
  get backoffUntil(): number {
    return this.#backoffUntil;
  }

  /** Resets the sequence numbers for a new session. */
  begin({ windowReplies, requestsInFlight }: SessionLimits): void {
    this.#window = new SequenceWindow(windowReplies);
    this.#open = Array.from({ length: windowReplies }, () => undefined);
    this.resume({ requestsInFlight });
  }

  /** Continues the current session on a new stream. */
  resume({ requestsInFlight }: Pick<SessionLimits, 'requestsInFlight'>): void {
    this.#requestsInFlightMax = Math.max(1, requestsInFlight);
    this.#backoffUntil = 0;
    this.#cancels = [];
  }

  submit(entry: Entry): void {
    if (entry.isWrite) this.#freshWrites.push(entry);
    else if (entry.isLongPoll) this.#longPollQueueOf(entry).push(entry);
    else this.#freshReads.push(entry);
  }

  /** Dequeues and numbers the requests for the next frame. Only the last request can take the frame over `bytesMax`. */
  take(now: number, bytesMax: number): readonly Entry[] {
    const taken: Entry[] = [];
    let bytes = 0;
    const send = (entry: Entry): void => {
      bytes += entry.frameBytesMax;
      entry.number = this.nextNumber();
      if (!entry.isVoid) entry.attempts += 1;
      entry.place = 'inFlight';
      this.#inFlight.set(entry.number, entry);
      if (!entry.isLongPoll) this.#due += 1;
      taken.push(entry);
    };
    const hasRoom = (): boolean => bytes < bytesMax && this.#inFlight.size < this.#requestsInFlightMax;
    if (now >= this.#backoffUntil) this.#takeRetries(hasRoom, send);
    const isShort =
      this.#freshWrites.length + this.#freshReads.length > this.#requestsInFlightMax - this.#inFlight.size;
    if (isShort) this.#takeLongPolls(hasRoom, send);
    while (hasRoom() && this.#mayBeginWrite()) {
      const entry = this.#freshWrites.shift() as Entry;
      entry.sequence = this.#window.assign();
      this.#open[entry.sequence % this.#open.length] = entry;
      send(entry);
      if (isShort && entry.sequence % (PLACES_PER_READ - 1) === 0) this.#takeFrom(this.#freshReads, 1, hasRoom, send);
    }
    this.#takeFrom(this.#freshReads, Infinity, hasRoom, send);
    this.#takeLongPolls(hasRoom, send);
    return taken;
  }

  /** Returns and clears the numbers of canceled requests, for which Cancel messages must be sent. */
  takeCancels(): readonly number[] {
    if (this.#cancels.length === 0) return this.#cancels;
    const cancels = this.#cancels;
    this.#cancels = [];
    return cancels;
  }

  /** Returns all unfinished requests, except no-ops that no caller waits for. */
  pendingEntries(): readonly Entry[] {
    const all = [
      ...this.#inFlight.values(),
      ...this.#writeRetries,
      ...this.#queues.flatMap((queue) => queue.toArray()),
    ];
    return [...new Set(all)].filter(
      ({ place, isVoid, refusal }) => place !== 'over' && (!isVoid || refusal !== undefined),
    );
  }

  /** Allocates a request number for a request that the ledger does not track, such as a Cancel. */
  nextNumber(): number {
    this.#number += 1;
    return this.#number;
  }

  /** Finishes and returns the request that a successful reply belongs to, or undefined if it is no longer tracked. */
  answered(number: number): Entry | undefined {
    const entry = this.#inFlight.get(number);
    if (entry === undefined) return undefined;
    this.#refusals = 0;
    const isWanted = entry.place !== 'over';
    this.#finish(entry, true);
    return isWanted ? entry : undefined;
  }

  /** Handles an error reply. If the verdict is `rejected`, `entry.outcome` is the request's final outcome. */
  refused(number: number, refusal: Refusal, now: number): { readonly verdict: Verdict; readonly entry?: Entry } {
    const entry = this.#inFlight.get(number);
    if (entry === undefined) return { verdict: 'ignored' };
    if (refusal.code === 'SESSION_EXPIRED' && entry.isWrite && number === entry.number) return { verdict: 'expired' };
    this.#land(number);
    // This reply is for a canceled write, and a no-op has taken over its sequence number. Wait for the no-op's reply.
    if (number !== entry.number || entry.place === 'over') return { verdict: 'ignored' };
    if (!entry.isWrite) return { verdict: this.#refusedRead(entry, refusal, now), entry };
    const isUnknown = refusal.outcome === 'unknown';
    const end = isUnknown ? 'lost' : refusal.outcome === 'applied' ? 'provedApplied' : 'refused';
    const before = entry.outcome;
    entry.outcome = outcomeAfter(before, end);
    if (refusal.outcome !== 'applied' && (refusal.retryable || isUnknown)) {
      const awaitsPrevious = refusal.code === 'SEQUENCE_GAP' && !this.#window.mayFollow(entry.sequence);
      // PROPOSAL_DROPPED shows that a new leader is already committing entries.
      if (!awaitsPrevious && refusal.code !== 'PROPOSAL_DROPPED') this.#backOff(now);
      this.#retryWrite(entry);
      return { verdict: 'again' };
    }
    return { verdict: this.#refusedPermanently(entry, refusal), entry };
  }

  /** Requeues all in-flight requests after the stream broke. The outcome of in-flight writes becomes unknown. */
  streamLost(): void {
    const lost = [...new Set(this.#inFlight.values())];
    this.#inFlight.clear();
    this.#due = 0;
    for (const entry of lost) {
      if (entry.place !== 'inFlight') continue;
      if (entry.isWrite) {
        entry.outcome = outcomeAfter(entry.outcome, 'lost');
        this.#retryWrite(entry);
      } else {
        this.#retryRead(entry);
      }
    }
  }

  /**
   * Handles session expiry. Returns the writes whose outcome can no longer be determined, and requeues those that were
   * certainly not applied.
   */
  expired(): readonly Entry[] {
    this.streamLost();
    const writes = this.#writeRetries.splice(0);
    const unsent = writes.filter((entry) => entry.outcome === 'notApplied' && !entry.isVoid);
    for (const entry of unsent) {
      entry.sequence = 0;
      entry.place = 'fresh';
    }
    this.#freshWrites.unshift(unsent);
    const lost = writes.filter((entry) => entry.outcome !== 'notApplied' || entry.isVoid);
    for (const entry of lost) entry.place = 'over';
    return lost.filter((entry) => !entry.isVoid || entry.refusal !== undefined);
  }

  /**
   * Cancels a request and returns its outcome so far. If a write may have been applied, a no-op with the same sequence
   * number is resent in its place. With `letsFinish`, a request in flight keeps its place until the member
   * responds: the member does the work anyway, and a cancellation would add to it.
   */
  giveUp(entry: Entry, letsFinish = false): Outcome {
    if (entry.place === 'over') return entry.outcome;
    entry.refusal = undefined;
    if (entry.sequence === 0) {
      if (entry.place !== 'inFlight') this.#abandoned += 1;
      else if (!letsFinish || entry.isLongPoll) {
        this.#cancels.push(entry.number);
        this.#land(entry.number);
      }
      entry.place = 'over';
      if (this.#abandoned > ABANDONED_MAX) this.#sweep();
      return NOTHING_SENT;
    }
    if (entry.place === 'inFlight') entry.outcome = outcomeAfter(entry.outcome, 'lost');
    if (entry.outcome === 'notApplied') {
      this.#removeRetry(entry);
      this.#finish(entry, false);
      return 'notApplied';
    }
    if (letsFinish && entry.place === 'inFlight') entry.becomeVoid();
    else if (!entry.isVoid) this.#replace(entry);
    return entry.outcome;
  }

  /** Removes a request number from those in flight. */
  #land(number: number): void {
    const entry = this.#inFlight.get(number);
    this.#inFlight.delete(number);
    if (entry?.isLongPoll === false) this.#due -= 1;
  }

  #sweep(): void {
    for (const queue of this.#queues) {
      queue.unshift(queue.drain().filter(({ place }) => place !== 'over'));
    }
    this.#abandoned = 0;
  }

  #takeRetries(hasRoom: () => boolean, send: (entry: Entry) => void): void {
    let count = 0;
    for (const entry of this.#writeRetries) {
      if (!hasRoom() || !this.#maySend(entry)) break;
      send(entry);
      count += 1;
    }
    this.#writeRetries.splice(0, count);
    this.#takeFrom(this.#readRetries, Infinity, hasRoom, send);
  }

  #takeLongPolls(hasRoom: () => boolean, send: (entry: Entry) => void): void {
    if (this.#longPolls.length + this.#lowPriorityPolls.length === 0) return;
    let inFlight = 0;
    let lowPriorityInFlight = 0;
    for (const { isLongPoll, isLowPriority } of this.#inFlight.values()) {
      if (isLowPriority) lowPriorityInFlight += 1;
      else if (isLongPoll) inFlight += 1;
    }
    this.#takeFrom(this.#longPolls, Math.ceil(this.#requestsInFlightMax / 2) - inFlight, hasRoom, send);
    this.#takeFrom(
      this.#lowPriorityPolls,
      Math.ceil(this.#requestsInFlightMax / 4) - lowPriorityInFlight,
      hasRoom,
      send,
    );
  }

  #takeFrom(queue: Queue<Entry>, room: number, hasRoom: () => boolean, send: (entry: Entry) => void): void {
    for (let left = room; left > 0 && hasRoom();) {
      const entry = queue.shift();
      if (entry === undefined) break;
      if (entry.place === 'over') continue;
      send(entry);
      left -= 1;
    }
  }

  #longPollQueueOf({ isLowPriority }: Entry): Queue<Entry> {
    return isLowPriority ? this.#lowPriorityPolls : this.#longPolls;
  }

  #retryRead(entry: Entry): void {
    entry.place = 'again';
    if (entry.isLongPoll) this.#longPollQueueOf(entry).push(entry);
    else this.#readRetries.push(entry);
  }

  /** Returns whether a write can be resent in order: the previous write has finished or has been resent already. */
  #maySend({ sequence, number }: Entry): boolean {
    if (this.#window.mayFollow(sequence)) return true;
    const before = this.#open[(sequence - 1) % this.#open.length];
    return before !== undefined && before.place === 'inFlight' && before.number > number;
  }

  #mayBeginWrite(): boolean {
    for (let entry = this.#freshWrites.peek(); entry?.place === 'over'; entry = this.#freshWrites.peek()) {
      this.#freshWrites.shift();
    }
    if (this.#freshWrites.length === 0 || this.#writeRetries.length > 0 || this.#window.isFull) return false;
    const { next } = this.#window;
    const before = this.#open[(next - 1) % this.#open.length];
    return this.#window.mayFollow(next) || before?.place === 'inFlight';
  }

  #refusedRead(entry: Entry, refusal: Refusal, now: number): Verdict {
    if (!refusal.retryable) {
      entry.place = 'over';
      return 'rejected';
    }
    this.#backOff(now);
    this.#retryRead(entry);
    return 'again';
  }

  /** Handles a write's non-retryable error. The outcome to report depends on the write's earlier transmissions. */
  #refusedPermanently(entry: Entry, refusal: Refusal): Verdict {
    if (entry.isVoid) {
      // An error reply to the no-op counts as the cluster's cached reply to the write only if its outcome is `applied`,
      // or if the write failed earlier with the same code.
      const isProof = refusal.outcome === 'applied' || refusal.code === entry.refusal?.code;
      if (isProof && refusal.outcome === 'notApplied') entry.outcome = 'notApplied';
      this.#finish(entry, false);
      return entry.refusal === undefined ? 'ignored' : 'rejected';
    }
    if (entry.outcome === 'unknown') {
      // This transmission was rejected, but an earlier one of the same write may still be applied. Send a no-op with
      // the same sequence number: if the write was applied, the member returns the write's cached reply.
      entry.refusal = refusal;
      entry.becomeVoid();
      this.#retryWrite(entry);
      return 'again';
    }
    this.#finish(entry, refusal.outcome === 'applied');
    return 'rejected';
  }

  #backOff(now: number): void {
    if (now < this.#backoffUntil) return;
    this.#refusals += 1;
    this.#backoffUntil = now + backoffMs(this.#refusals, this.#random);
  }

  #retryWrite(entry: Entry): void {
    entry.place = 'again';
    let place = this.#writeRetries.length;
    while (place > 0 && (this.#writeRetries[place - 1] as Entry).sequence > entry.sequence) place -= 1;
    this.#writeRetries.splice(place, 0, entry);
  }

  #removeRetry(entry: Entry): void {
    const place = this.#writeRetries.indexOf(entry);
    if (place !== -1) this.#writeRetries.splice(place, 1);
  }

  #replace(entry: Entry): void {
    if (entry.place === 'inFlight') {
      this.#cancels.push(entry.number);
      entry.replacedNumber = entry.number;
      entry.number = 0;
    } else {
      this.#removeRetry(entry);
    }
    entry.becomeVoid();
    this.#retryWrite(entry);
  }

  #finish(entry: Entry, isApplied: boolean): void {
    if (entry.place === 'again') this.#removeRetry(entry);
    entry.place = 'over';
    this.#land(entry.number);
    if (entry.replacedNumber > 0) this.#land(entry.replacedNumber);
    if (entry.sequence === 0) return;
    this.#open[entry.sequence % this.#open.length] = undefined;
    if (isApplied) this.#window.applied(entry.sequence);
    else this.#window.abandoned(entry.sequence);
  }
}
