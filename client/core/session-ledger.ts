/**
 * What a session still owes its callers: which requests are to be sent, under which numbers, and what the replies say
 * about them. Pure: replies, broken streams and deadlines in; what to send, in which order, and outcomes out.
 *
 * A write keeps its sequence number however often it is sent, until the state machine has spoken about it. So a write
 * whose caller has left after it was sent is not forgotten: it becomes a void, which takes the number in its place.
 *
 *   fresh ----take----> inFlight ----reply----> over
 *                        |    ^
 *     refused, or stream v    | take, in the order of the sequence numbers
 *     lost              again-+
 */
import type { Random } from '../lib/random.js';
import { Queue } from '../lib/queue.js';
import { backoffMs } from './backoff.js';
import { WheelEntry } from './deadline-wheel.js';
import { NOTHING_SENT, type Outcome, outcomeAfter } from './outcome.js';
import { SequenceWindow } from './sequence-window.js';

/** What is given up while it waits is taken out of the queues many at a time. */
const ABANDONED_MAX = 1_024;

export abstract class LedgerEntry extends WheelEntry {
  abstract readonly isWrite: boolean;
  /** The bytes that it takes in a frame, at most. */
  abstract readonly frameBytesMax: number;
  /** It is answered when something happens, and that may take as long as it likes. */
  readonly isLongPoll: boolean = false;
  /** Patient ones that let others go first, and leave them a place. */
  readonly isLowPriority: boolean = false;
  /** Of a write that has been sent. */
  sequence = 0;
  /** Of the last time that it was sent. */
  number = 0;
  /** The number under which the write went that the void replaces; a late reply to it still counts. */
  replacedNumber = 0;
  place: 'fresh' | 'inFlight' | 'again' | 'over' = 'fresh';
  /** How often it was sent, as what it is. */
  attempts = 0;
  /** What all attempts so far say, those under way not counted. */
  outcome: Outcome = NOTHING_SENT;
  isVoid = false;
  /** What the caller is told once the void has shown that the write never happened. Undefined: the caller has left. */
  refusal: Refusal | undefined;

  /** From now on it is sent as a void. */
  becomeVoid(): void {
    this.isVoid = true;
  }
}

/** What a member says of a request that it does not answer. */
export interface Refusal {
  readonly code: string;
  /** etcd's text where etcd has one. */
  readonly message: string;
  /** For people: the limit and the value. */
  readonly detail: string;
  /** Of this one request. */
  readonly outcome: Outcome;
  readonly retryable: boolean;
  /** Of the state that it was refused for, at least. 0: the member does not say. */
  readonly revision: number;
}

export interface SessionLimits {
  /** Replies that the session keeps. */
  readonly windowReplies: number;
  /** Requests of a stream that the member reads before it has answered some. */
  readonly requestsInFlight: number;
}

/** What a refusal comes to. `again`: it will be sent again. `expired`: so is everything else of the session. */
export type Verdict = 'ignored' | 'again' | 'rejected' | 'expired';

export class SessionLedger<Entry extends LedgerEntry> {
  readonly #random: Random;
  readonly #freshWrites = new Queue<Entry>();
  readonly #freshReads = new Queue<Entry>();
  /** By sequence number. */
  readonly #writeRetries: Entry[] = [];
  readonly #readRetries = new Queue<Entry>();
  /** Fresh or again. They take at most half of what may be in flight, or nothing else would get through. */
  readonly #longPolls = new Queue<Entry>();
  /** Those in no hurry. They take at most a quarter. */
  readonly #lowPriorityPolls = new Queue<Entry>();
  /** By number. A write that became a void stands here under both. */
  readonly #inFlight = new Map<number, Entry>();
  /** Writes that the state machine has not spoken about, by sequence number modulo the window. */
  #open: (Entry | undefined)[] = [];
  #window = new SequenceWindow(1);
  #requestsInFlightMax = 1;
  #number = 0;
  #cancels: number[] = [];
  #refusals = 0;
  #backoffUntil = 0;
  /** How many at most stand in the queues though they are over. */
  #abandoned = 0;

  constructor(random: Random) {
    this.#random = random;
  }

  /** Every write up to here is over. */
  get settled(): number {
    return this.#window.settled;
  }

  /** What was sent and not answered. */
  get inFlightCount(): number {
    return this.#inFlight.size;
  }

  /** Whether something was sent that is to be answered soon. */
  get isReplyDue(): boolean {
    for (const { isLongPoll } of this.#inFlight.values()) if (!isLongPoll) return true;
    return false;
  }

  /** What waits to be sent, whatever for. */
  get waitingCount(): number {
    const reads =
      this.#freshReads.length + this.#readRetries.length + this.#longPolls.length + this.#lowPriorityPolls.length;
    return this.#freshWrites.length + this.#writeRetries.length + reads;
  }

  /** What was refused is not sent again before. */
  get backoffUntil(): number {
    return this.#backoffUntil;
  }

  /** A session has begun: nothing of it has been sent. */
  begin({ windowReplies, requestsInFlight }: SessionLimits): void {
    this.#window = new SequenceWindow(windowReplies);
    this.#open = Array.from({ length: windowReplies }, () => undefined);
    this.resume({ requestsInFlight });
  }

  /** The same session goes on, on another stream. */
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

  /** What goes out now, numbered, in order. At most about `bytesMax`, but always one if there is one. */
  take(now: number, bytesMax: number): readonly Entry[] {
    const taken: Entry[] = [];
    let bytes = 0;
    const send = (entry: Entry): void => {
      bytes += entry.frameBytesMax;
      this.#number += 1;
      entry.number = this.#number;
      if (!entry.isVoid) entry.attempts += 1;
      entry.place = 'inFlight';
      this.#inFlight.set(entry.number, entry);
      taken.push(entry);
    };
    const hasRoom = (): boolean => bytes < bytesMax && this.#inFlight.size < this.#requestsInFlightMax;
    if (now >= this.#backoffUntil) this.#takeRetries(hasRoom, send);
    while (hasRoom() && this.#mayBeginWrite()) {
      const entry = this.#freshWrites.shift() as Entry;
      entry.sequence = this.#window.assign();
      this.#open[entry.sequence % this.#open.length] = entry;
      send(entry);
    }
    while (hasRoom()) {
      const entry = this.#freshReads.shift();
      if (entry === undefined) break;
      if (entry.place !== 'over') send(entry);
    }
    this.#takeLongPolls(hasRoom, send);
    return taken;
  }

  /** Numbers of requests whose replies nobody wants any more; each is told once. */
  takeCancels(): readonly number[] {
    if (this.#cancels.length === 0) return this.#cancels;
    const cancels = this.#cancels;
    this.#cancels = [];
    return cancels;
  }

  /** Whatever is not over, but for voids that nobody waits for. */
  pendingEntries(): readonly Entry[] {
    const again = [
      ...this.#writeRetries,
      ...this.#readRetries.toArray(),
      ...this.#longPolls.toArray(),
      ...this.#lowPriorityPolls.toArray(),
    ];
    const all = [...this.#inFlight.values(), ...again, ...this.#freshWrites.toArray(), ...this.#freshReads.toArray()];
    return [...new Set(all)].filter(
      ({ place, isVoid, refusal }) => place !== 'over' && (!isVoid || refusal !== undefined),
    );
  }

  /** For requests that the ledger does not track. */
  nextNumber(): number {
    this.#number += 1;
    return this.#number;
  }

  /** The request was answered: it is over. Undefined: nobody waits for it. */
  answered(number: number): Entry | undefined {
    const entry = this.#inFlight.get(number);
    if (entry === undefined) return undefined;
    this.#refusals = 0;
    this.#finish(entry, true);
    return entry;
  }

  /** The request was refused. A verdict of `rejected` leaves the entry with its final outcome. */
  refused(number: number, refusal: Refusal, now: number): { readonly verdict: Verdict; readonly entry?: Entry } {
    const entry = this.#inFlight.get(number);
    if (entry === undefined) return { verdict: 'ignored' };
    this.#inFlight.delete(number);
    // The void that took its place has yet to be answered.
    if (number !== entry.number) return { verdict: 'ignored' };
    if (!entry.isWrite) return { verdict: this.#refusedRead(entry, refusal, now), entry };
    if (refusal.code === 'SESSION_EXPIRED') {
      this.#inFlight.set(number, entry);
      return { verdict: 'expired' };
    }
    const isUnknown = refusal.outcome === 'unknown';
    const end = isUnknown ? 'lost' : refusal.outcome === 'applied' ? 'provedApplied' : 'refused';
    const before = entry.outcome;
    entry.outcome = outcomeAfter(before, end);
    if (refusal.outcome !== 'applied' && (refusal.retryable || isUnknown)) {
      if (refusal.code !== 'SEQUENCE_GAP' || this.#window.mayFollow(entry.sequence)) this.#backOff(now);
      this.#retryWrite(entry);
      return { verdict: 'again' };
    }
    return { verdict: this.#refusedPermanently(entry, refusal), entry };
  }

  /** The stream broke: what was sent on it and not answered may have happened or not. */
  streamLost(): void {
    const lost = [...new Set(this.#inFlight.values())];
    this.#inFlight.clear();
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

  /** The session is over. Returns the writes that nobody will ever speak about; unsent ones go on in the next session. */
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
   * The caller waits no longer. Returns what can be said of the outcome now. A write that may have happened stays in the
   * ledger as a void.
   */
  giveUp(entry: Entry): Outcome {
    if (entry.place === 'over') return entry.outcome;
    entry.refusal = undefined;
    if (entry.sequence === 0) {
      if (entry.place === 'inFlight') this.#cancel(entry.number);
      else this.#abandoned += 1;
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
    if (!entry.isVoid) this.#replace(entry);
    return entry.outcome;
  }

  #sweep(): void {
    for (const queue of [this.#freshWrites, this.#freshReads, this.#readRetries, this.#longPolls, this.#lowPriorityPolls]) {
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
    while (hasRoom()) {
      const entry = this.#readRetries.shift();
      if (entry === undefined) break;
      if (entry.place !== 'over') send(entry);
    }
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
    this.#takeFrom(this.#lowPriorityPolls, Math.ceil(this.#requestsInFlightMax / 4) - lowPriorityInFlight, hasRoom, send);
  }

  #takeFrom(queue: Queue<Entry>, room: number, hasRoom: () => boolean, send: (entry: Entry) => void): void {
    for (let left = room; left > 0 && hasRoom(); ) {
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

  /** A member takes writes in order: the one before is over, or was sent since this one was last refused. */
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
    return this.#window.mayFollow(next) || this.#open[(next - 1) % this.#open.length]?.place === 'inFlight';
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

  /** It will not fare better. What the caller may be told depends on what became of earlier attempts. */
  #refusedPermanently(entry: Entry, refusal: Refusal): Verdict {
    if (entry.isVoid) {
      // Answered with what the write itself was answered: the state machine has spoken. Anything else proves nothing.
      const isProof = refusal.outcome === 'applied' || refusal.code === entry.refusal?.code;
      if (isProof && refusal.outcome === 'notApplied') entry.outcome = 'notApplied';
      this.#finish(entry, false);
      return entry.refusal === undefined ? 'ignored' : 'rejected';
    }
    if (entry.outcome === 'unknown') {
      // An earlier attempt may still come into the log: a void finds out.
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
      this.#cancel(entry.number, true);
      entry.replacedNumber = entry.number;
      entry.number = 0;
    } else {
      this.#removeRetry(entry);
    }
    entry.becomeVoid();
    this.#retryWrite(entry);
  }

  #cancel(number: number, isWatched = false): void {
    this.#cancels.push(number);
    if (!isWatched) this.#inFlight.delete(number);
  }

  #finish(entry: Entry, isApplied: boolean): void {
    if (entry.place === 'again') this.#removeRetry(entry);
    entry.place = 'over';
    this.#inFlight.delete(entry.number);
    if (entry.replacedNumber > 0) this.#inFlight.delete(entry.replacedNumber);
    if (entry.sequence === 0) return;
    this.#open[entry.sequence % this.#open.length] = undefined;
    if (isApplied) this.#window.applied(entry.sequence);
    else this.#window.abandoned(entry.sequence);
  }
}
