/**
 * Tracks the pending proposals of this member's clients. Each completes exactly once: with the result of the entry that
 * carries its id, or with an error whose code shows whether it may still be applied. A proposal is in one of three
 * states:
 *
 * - `waiting`: not yet given to a leader, so certainly not in the log.
 * - `forwarded`: sent to the leader of a term and not acknowledged, so possibly in the log.
 * - `placed`: in that leader's log at (term, index).
 *
 * Terms never decrease along the log, and a forward is appended only in the term that it was sent for. So once an entry
 * of a later term is applied, a pending proposal from an earlier term will never be applied.
 */
import { QuorateError } from '../../lib/quorate-error.ts';
import type { LogIndex, Term } from '../../raft/types.ts';
import type { Applied } from '../../state/model/result.ts';
import { LIMITS } from '../limits.ts';

export interface ProposalWaiter {
  /** Called synchronously when the entry is applied, so that the request can keep that store revision readable. */
  applied(applied: Applied, term: Term): void;
  failed(error: QuorateError): void;
}

type Place =
  | { readonly kind: 'waiting' }
  | { readonly kind: 'forwarded'; readonly term: Term; readonly attempt: number; readonly sentAt: number }
  | { readonly kind: 'placed'; readonly term: Term; readonly index: LogIndex };

export interface Proposal {
  readonly seq: number;
  readonly data: Uint8Array;
  /** Whether the proposal may share a log entry with others. */
  readonly isBatchable: boolean;
  /** The feature level that the command requires. */
  readonly level: number;
  readonly deadline: number;
  readonly waiter: ProposalWaiter;
  place: Place;
}

const WAITING: Place = { kind: 'waiting' };

/** By default, a proposal gets a log entry of its own and needs no particular feature level. */
const PLAIN: Pick<Proposal, 'isBatchable' | 'level'> = { isBatchable: false, level: 0 };

/** One attempt to forward a proposal to the leader. */
export interface Attempt extends Pick<Proposal, 'data' | 'level'> {
  readonly attempt: number;
}

export class Proposals {
  /** Pending proposals in order of arrival. */
  readonly #bySeq = new Map<number, Proposal>();
  /**
   * Forwarded proposals in order of `sentAt`, by attempt number, which identifies one forwarding to the leader. The
   * leader appends each number at most once, so a proposal gets a new one only when its previous forwarding certainly
   * failed.
   */
  readonly #byAttempt = new Map<number, Proposal>();
  #lastAttempt = 0;
  readonly #waiting = new Set<Proposal>();
  /** Proposals that a leader rejected with a retryable reason. Some may have completed since. */
  #refused: Proposal[] = [];
  #appliedTerm: Term = 0;
  #lastSeq = 0;
  #bytes = 0;
  #earliestDeadline = Infinity;

  get size(): number {
    return this.#bySeq.size;
  }

  nextSeq(): number {
    return this.#lastSeq + 1;
  }

  /** Reserves the next sequence number. A log entry that no client waits for needs one too. */
  takeSeq(): number {
    this.#lastSeq += 1;
    return this.#lastSeq;
  }

  /** Adds a proposal whose `data` was encoded with `nextSeq()`. Throws TOO_MANY_REQUESTS if too many are pending. */
  add(data: Uint8Array, deadline: number, waiter: ProposalWaiter, { isBatchable, level } = PLAIN): Proposal {
    if (this.#bySeq.size >= LIMITS.proposalsMax) {
      throw new QuorateError('TOO_MANY_REQUESTS', `${LIMITS.proposalsMax} proposals are already pending`);
    }
    if (this.#bytes + data.length > LIMITS.proposalBytesMax) {
      throw new QuorateError('TOO_MANY_REQUESTS', `${LIMITS.proposalBytesMax} bytes of proposals are already pending`);
    }
    const proposal: Proposal = { seq: this.takeSeq(), data, isBatchable, level, deadline, waiter, place: WAITING };
    this.#bySeq.set(proposal.seq, proposal);
    this.#waiting.add(proposal);
    this.#bytes += data.length;
    this.#earliestDeadline = Math.min(this.#earliestDeadline, deadline);
    return proposal;
  }

  get hasWaiting(): boolean {
    return this.#waiting.size > 0;
  }

  /** Takes the proposals that wait for a leader. The caller must append, forward, `putBack` or fail each one. */
  takeWaiting(): readonly Proposal[] {
    const waiting = [...this.#waiting];
    this.#waiting.clear();
    return waiting;
  }

  putBack(proposal: Proposal): void {
    proposal.place = WAITING;
    this.#waiting.add(proposal);
  }

  /** Marks a proposal as forwarded to the leader, and returns the attempt number to send with it. */
  forwarded(proposal: Proposal, term: Term, now: number): number {
    this.#lastAttempt += 1;
    this.#sent(proposal, term, this.#lastAttempt, now);
    return this.#lastAttempt;
  }

  /** Returns the unacknowledged proposals forwarded in `term` by the time `before`, and marks them resent at `now`. */
  resend(term: Term, before: number, now: number): readonly Attempt[] {
    const silent: Attempt[] = [];
    for (const [attempt, proposal] of this.#byAttempt) {
      const { place, data, level } = proposal;
      if (place.kind !== 'forwarded' || place.sentAt > before) break;
      if (place.term !== term) continue;
      this.#byAttempt.delete(attempt);
      this.#sent(proposal, term, attempt, now);
      silent.push({ attempt, data, level });
    }
    return silent;
  }

  placed(proposal: Proposal, term: Term, index: LogIndex): void {
    proposal.place = { kind: 'placed', term, index };
  }

  /** Records the index at which the leader of `term` appended a forwarded proposal, unless it has completed. */
  forwardAccepted(term: Term, attempt: number, index: LogIndex): void {
    const proposal = this.#takeAttempt(term, attempt);
    if (proposal !== undefined) this.placed(proposal, term, index);
  }

  /** Fails a forwarded proposal that the leader rejected, or retries it if `error` is undefined. */
  forwardRefused(term: Term, attempt: number, error: QuorateError | undefined): void {
    const proposal = this.#takeAttempt(term, attempt);
    if (proposal === undefined) return;
    if (error !== undefined) {
      this.fail(proposal, error);
      return;
    }
    proposal.place = WAITING;
    this.#refused.push(proposal);
  }

  /** Requeues rejected proposals. It runs once per tick: immediate retries would spin on a former leader. */
  retryRefused(): void {
    for (const proposal of this.#refused.splice(0)) if (this.#bySeq.has(proposal.seq)) this.#waiting.add(proposal);
  }

  /**
   * Called when an entry of `term` is applied. Completes this process's proposal `seq`, if the entry held one.
   * Proposals of earlier terms that are still pending are now known to be lost.
   */
  entryApplied(term: Term, seq: number | undefined, applied: Applied | undefined): void {
    if (term > this.#appliedTerm) this.#endTermsBefore(term);
    if (seq === undefined || applied === undefined) return;
    const proposal = this.#bySeq.get(seq);
    if (proposal === undefined) return;
    // A restored disk repeats its boot count, so an entry of an earlier term can have the same proposal ID.
    if (proposal.place.kind === 'waiting' || proposal.place.term !== term) return;
    this.#remove(proposal);
    proposal.waiter.applied(applied, term);
  }

  /**
   * Called after a snapshot up to `index` was installed. Fails with OUTCOME_UNKNOWN every pending proposal that the
   * snapshot may include, because this member will never apply that entry and see its result.
   */
  snapshotInstalled(index: LogIndex): void {
    for (const proposal of [...this.#bySeq.values()]) {
      const { place } = proposal;
      if (place.kind === 'forwarded' || (place.kind === 'placed' && place.index <= index)) {
        this.fail(
          proposal,
          new QuorateError('OUTCOME_UNKNOWN', 'a snapshot replaced the log before the result was known'),
        );
      }
    }
  }

  expire(now: number): void {
    if (now < this.#earliestDeadline) return;
    let earliest = Infinity;
    for (const proposal of [...this.#bySeq.values()]) {
      if (proposal.deadline <= now) this.fail(proposal, timeoutError(proposal));
      else earliest = Math.min(earliest, proposal.deadline);
    }
    this.#earliestDeadline = earliest;
  }

  /** Stops tracking a proposal whose client canceled. Its entry may still be applied. */
  abandon(proposal: Proposal): void {
    if (!this.#bySeq.has(proposal.seq)) return;
    this.fail(proposal, new QuorateError(proposal.place.kind === 'waiting' ? 'CANCELED' : 'OUTCOME_UNKNOWN'));
  }

  /** Fails all proposals at shutdown: with STOPPED if certainly not in the log, otherwise with OUTCOME_UNKNOWN. */
  failAll(): void {
    for (const proposal of [...this.#bySeq.values()]) {
      this.fail(proposal, new QuorateError(proposal.place.kind === 'waiting' ? 'STOPPED' : 'OUTCOME_UNKNOWN'));
    }
  }

  #endTermsBefore(term: Term): void {
    this.#appliedTerm = term;
    for (const proposal of [...this.#bySeq.values()]) {
      const { place } = proposal;
      if (place.kind === 'waiting' || place.term >= term) continue;
      if (place.kind === 'placed') {
        this.fail(proposal, new QuorateError('PROPOSAL_DROPPED', 'a new leader overwrote the log entry'));
      } else {
        this.#byAttempt.delete(place.attempt);
        this.putBack(proposal);
      }
    }
  }

  #sent(proposal: Proposal, term: Term, attempt: number, sentAt: number): void {
    proposal.place = { kind: 'forwarded', term, attempt, sentAt };
    this.#byAttempt.set(attempt, proposal);
  }

  #takeAttempt(term: Term, attempt: number): Proposal | undefined {
    const proposal = this.#byAttempt.get(attempt);
    if (proposal?.place.kind !== 'forwarded' || proposal.place.term !== term) return undefined;
    this.#byAttempt.delete(attempt);
    return proposal;
  }

  fail(proposal: Proposal, error: QuorateError): void {
    this.#remove(proposal);
    proposal.waiter.failed(error);
  }

  #remove(proposal: Proposal): void {
    this.#bySeq.delete(proposal.seq);
    this.#waiting.delete(proposal);
    this.#bytes -= proposal.data.length;
    if (proposal.place.kind === 'forwarded') this.#byAttempt.delete(proposal.place.attempt);
  }
}

function timeoutError(proposal: Proposal): QuorateError {
  return proposal.place.kind === 'waiting'
    ? new QuorateError('DEADLINE_EXCEEDED', 'no leader accepted the proposal in time')
    : new QuorateError('OUTCOME_UNKNOWN', 'the proposal was not applied in time');
}
