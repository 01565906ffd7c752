/**
 * Tracks this member's lease requests to the leader: renewals, TTL queries and disconnect notices. All are idempotent,
 * so a lost or rejected request is retried until its deadline.
 */
import { QuorateError } from '../../lib/quorate-error.ts';
import { LIMITS } from '../limits.ts';
import type { LeaseAnswers, LeaseRequest, LeaseTime } from '../ports.ts';

export interface LeaseWaiter {
  answered(time: LeaseTime): void;
  failed(error: QuorateError): void;
}

interface Pending extends LeaseRequest {
  /**
   * The request number. Each resend gets a new one, so that a response to an earlier send is ignored: it may be stale
   * after a process pause.
   */
  number: number;
  /** In monotonic milliseconds. */
  readonly deadline: number;
  readonly waiter: LeaseWaiter;
  sentAt: number;
}

export class LeaseRequests {
  /** A response that took longer than this is stale, and the request is retried. */
  readonly #staleMs: number;
  readonly #byNumber = new Map<number, Pending>();
  #unsent = new Set<Pending>();
  #refused: Pending[] = [];
  #lastNumber = 0;
  #earliestDeadline = Infinity;
  #oldestSentAt = Infinity;

  constructor(staleMs: number) {
    this.#staleMs = staleMs;
  }

  get size(): number {
    return this.#byNumber.size;
  }

  get hasUnsent(): boolean {
    return this.#unsent.size > 0;
  }

  /** Queues a request. Throws TOO_MANY_REQUESTS if the queue is full. */
  add({ id, renew, caller, binding }: Omit<LeaseRequest, 'number'>, deadline: number, waiter: LeaseWaiter): void {
    if (this.#byNumber.size >= LIMITS.leaseRequestsMax) {
      throw new QuorateError('TOO_MANY_REQUESTS', `${LIMITS.leaseRequestsMax} lease requests are already pending`);
    }
    this.#lastNumber += 1;
    // Copy field by field: an object spread costs more than the rest of a renewal.
    const pending = { id, renew, caller, binding, number: this.#lastNumber, deadline, waiter, sentAt: Infinity };
    this.#byNumber.set(pending.number, pending);
    this.#unsent.add(pending);
    this.#earliestDeadline = Math.min(this.#earliestDeadline, deadline);
  }

  /** Returns the requests to send to the current leader, and marks them as sent. */
  takeUnsent(now: number): readonly LeaseRequest[] {
    const unsent = [...this.#unsent];
    this.#unsent.clear();
    for (const pending of unsent) {
      if (pending.sentAt !== Infinity) this.#renumber(pending);
      pending.sentAt = now;
    }
    if (unsent.length > 0) this.#oldestSentAt = Math.min(this.#oldestSentAt, now);
    return unsent;
  }

  take({ answers, refused }: Pick<LeaseAnswers, 'answers' | 'refused'>, now: number): void {
    for (const { number, ttlMs, leftMs, epoch } of answers) {
      const pending = this.#byNumber.get(number);
      if (pending === undefined) continue;
      if (now - pending.sentAt > this.#staleMs) {
        this.#refused.push(pending);
        continue;
      }
      this.#remove(pending);
      pending.waiter.answered({ ttlMs, leftMs, epoch });
    }
    for (const number of refused) {
      const pending = this.#byNumber.get(number);
      if (pending !== undefined) this.#refused.push(pending);
    }
  }

  /** Marks all pending requests for resending after a leader change. */
  leaderChanged(): void {
    for (const pending of this.#byNumber.values()) this.#unsent.add(pending);
  }

  /**
   * Requeues the lease requests that were rejected, and those sent at or before the time `before`, which are probably
   * lost. Fails requests past their deadline. A rejected request waits for this tick, because an immediate retry would
   * go to the same member, which no longer leads.
   */
  tick(now: number, before: number, isLeaderKnown: boolean): void {
    for (const pending of this.#refused.splice(0)) if (this.#isOpen(pending)) this.#unsent.add(pending);
    if (this.#oldestSentAt <= before) this.#resend(before);
    if (now >= this.#earliestDeadline) this.#expire(now, isLeaderKnown);
  }

  failAll(error: QuorateError): void {
    for (const pending of [...this.#byNumber.values()]) {
      this.#remove(pending);
      pending.waiter.failed(error);
    }
  }

  #resend(before: number): void {
    this.#oldestSentAt = Infinity;
    for (const pending of this.#byNumber.values()) {
      if (pending.sentAt <= before) this.#unsent.add(pending);
      else this.#oldestSentAt = Math.min(this.#oldestSentAt, pending.sentAt);
    }
  }

  #expire(now: number, isLeaderKnown: boolean): void {
    this.#earliestDeadline = Infinity;
    for (const pending of [...this.#byNumber.values()]) {
      if (pending.deadline > now) {
        this.#earliestDeadline = Math.min(this.#earliestDeadline, pending.deadline);
        continue;
      }
      this.#remove(pending);
      pending.waiter.failed(new QuorateError(isLeaderKnown ? 'TIMEOUT' : 'NO_LEADER', 'the leader did not respond'));
    }
  }

  #renumber(pending: Pending): void {
    this.#byNumber.delete(pending.number);
    this.#lastNumber += 1;
    pending.number = this.#lastNumber;
    this.#byNumber.set(pending.number, pending);
  }

  #isOpen(pending: Pending): boolean {
    return this.#byNumber.get(pending.number) === pending;
  }

  #remove(pending: Pending): void {
    this.#byNumber.delete(pending.number);
    this.#unsent.delete(pending);
  }
}
