/**
 * From the window of proposals into a leader's log: this member's own when it leads, else by a forward to the member
 * that does. And the other side: what followers forward here is placed at most once, and refused only when it is
 * certain that it was not.
 */
import { QuorateError } from '../../lib/quorate-error.js';
import type { Raft } from '../../raft/raft.js';
import type { LogIndex, NodeId } from '../../raft/types.js';
import type { ClusterLevel } from './cluster-level.js';
import { batchLengths, encodeBatch } from '../codec/entry-batch.js';
import { SeenForwards } from './forwards.js';
import { LIMITS } from '../limits.js';
import { MemberChanges, type MemberChangesParts, type Refusal } from './conf-changes.js';
import type { Forward, ForwardRefusal, ForwardResult, PeerTransport, RefusedForward } from '../ports.js';
import type { Attempt, Proposal, Proposals } from './proposals.js';

export interface PlacementParts {
  readonly raft: Pick<Raft, 'role' | 'leader' | 'term' | 'awaitCommit'> & MemberChangesParts['raft'];
  readonly proposals: Proposals;
  readonly transport: Pick<PeerTransport, 'send' | 'levelOf'>;
  readonly level: Pick<ClusterLevel, 'reach'>;
  readonly machine: MemberChangesParts['machine'];
  readonly boot: number;
  /** A leader that is silent about a forward for this long has probably not got it. */
  readonly silenceMs: number;
}

export class Placement {
  readonly #parts: PlacementParts;
  readonly #seen: SeenForwards;
  readonly #changes: MemberChanges;

  /** Made before this life has led: `raft.term` is the last term in which an earlier one may have. */
  constructor(parts: PlacementParts) {
    this.#parts = parts;
    this.#changes = new MemberChanges(parts);
    this.#seen = new SeenForwards(parts.raft.term);
  }

  /** Gives everything that waits to the leader, as soon as one is known. */
  placeWaiting(now: number): void {
    const { raft, proposals } = this.#parts;
    if (!proposals.hasWaiting || raft.leader === 0n) return;
    const waiting = proposals.takeWaiting();
    if (raft.role === 'leader') {
      let start = 0;
      for (const length of batchLengths(waiting)) {
        this.#place(waiting.slice(start, start + length));
        start += length;
      }
      return;
    }
    this.#forward(waiting.filter((one) => this.#isKnownToLeader(one)).map((one) => this.#attempt(one, now)));
  }

  #attempt(proposal: Proposal, now: number): Attempt {
    const { data, level } = proposal;
    return { attempt: this.#parts.proposals.forwarded(proposal, this.#parts.raft.term, now), data, level };
  }

  /** An older leader ignores the frame, and the client would wait for its deadline. */
  #isKnownToLeader(proposal: Proposal): boolean {
    if (proposal.level === 0) return true;
    const { raft, proposals, transport } = this.#parts;
    const known = transport.levelOf(raft.leader);
    if (known === undefined) proposals.putBack(proposal);
    else if (known < proposal.level) proposals.fail(proposal, oldMembers('the leader runs an older release'));
    return known !== undefined && known >= proposal.level;
  }

  /** Tries again what was refused, and sends again what may be lost: the leader knows the attempt if it is not. */
  tick(now: number): void {
    const { raft, proposals, silenceMs } = this.#parts;
    proposals.retryRefused();
    this.#changes.tick();
    if (raft.role !== 'leader' && raft.leader !== 0n) {
      this.#forward(proposals.resend(raft.term, now - silenceMs, now));
    }
  }

  take(from: NodeId, forward: Forward): void {
    const { raft, transport, level } = this.#parts;
    const { term, boot } = forward;
    const accepted: { attempt: number; index: LogIndex }[] = [];
    const refused: RefusedForward[] = [];
    const isLeader = raft.role === 'leader' && raft.term === term;
    for (const { attempt, data } of forward.proposals) {
      const key = { term, from, boot, attempt };
      if (!isLeader) {
        // Unless it is certain, silence: the sender would propose again what may stand in the log.
        if (this.#seen.isCertainlyNotTaken(key)) refused.push({ attempt, reason: 'retry' });
        continue;
      }
      if (!this.#seen.isNew(key)) {
        if (this.#seen.wasRefused(key)) refused.push({ attempt, reason: 'retry' });
        continue;
      }
      const answer =
        forward.level === 0 ? 'reached' : level.reach(forward.level, this.#changes.isRepair(data, forward.level));
      if (answer !== 'reached') {
        refused.push({ attempt, reason: answer === 'later' ? 'retry' : 'oldMembers' });
        continue;
      }
      const result = this.#changes.append(data, forward.level);
      if (result.ok) {
        accepted.push({ attempt, index: result.id.index });
        raft.awaitCommit(from, result.id.index);
      } else if (result.reason === 'refused') {
        refused.push({ attempt, reason: 'refused', refusal: result.refusal });
      } else refused.push({ attempt, reason: result.reason === 'tooManyUncommitted' ? 'tooManyRequests' : 'retry' });
    }
    if (isLeader) for (const { attempt } of refused) this.#seen.refuse({ term, from, boot, attempt });
    if (accepted.length + refused.length === 0) return;
    transport.send(from, { kind: 'forwardResult', term, boot, accepted, refused });
  }

  takeResult({ term, boot, accepted, refused }: ForwardResult): void {
    const { proposals } = this.#parts;
    if (boot !== this.#parts.boot) return;
    for (const { attempt, index } of accepted) proposals.forwardAccepted(term, attempt, index);
    for (const { attempt, reason, refusal } of refused) {
      const error = refusal === undefined ? errorsOfRefusals[reason]?.() : errorOf(refusal);
      proposals.forwardRefused(term, attempt, error);
    }
  }

  /** All in one entry. */
  #place(together: readonly Proposal[]): void {
    const { proposals, level } = this.#parts;
    const needed = together[0]?.level ?? 0;
    const data = encodeBatch(together.map((proposal) => proposal.data));
    const answer = needed === 0 ? 'reached' : level.reach(needed, this.#changes.isRepair(data, needed));
    if (answer !== 'reached') {
      for (const proposal of together) {
        if (answer === 'later') proposals.putBack(proposal);
        else proposals.fail(proposal, oldMembers(answer.refusal));
      }
      return;
    }
    const placed = this.#changes.append(data, needed);
    for (const proposal of together) {
      if (placed.ok) proposals.placed(proposal, placed.id.term, placed.id.index);
      else if (placed.reason === 'refused') proposals.fail(proposal, errorOf(placed.refusal));
      else if (placed.reason === 'tooManyUncommitted') proposals.fail(proposal, tooManyUncommitted());
      else proposals.putBack(proposal);
    }
  }

  #forward(proposals: readonly Attempt[]): void {
    let part: Attempt[] = [];
    let bytes = 0;
    for (const proposal of proposals) {
      if (part.length > 0 && part[0]?.level !== proposal.level) {
        this.#send(part);
        part = [];
        bytes = 0;
      }
      part.push(proposal);
      bytes += proposal.data.length;
      if (bytes < LIMITS.forwardBytesMax) continue;
      this.#send(part);
      part = [];
      bytes = 0;
    }
    if (part.length > 0) this.#send(part);
  }

  /** All of one level. */
  #send(attempts: readonly Attempt[]): void {
    const { raft, transport, boot } = this.#parts;
    const proposals = attempts.map(({ attempt, data }) => ({ attempt, data }));
    transport.send(raft.leader, { kind: 'forward', term: raft.term, boot, level: attempts[0]?.level ?? 0, proposals });
  }
}

const errorsOfRefusals: Readonly<Record<ForwardRefusal, (() => QuorateError) | undefined>> = {
  retry: undefined,
  tooManyRequests: tooManyUncommitted,
  oldMembers: () => oldMembers('the leader says that a member is not connected, or runs an older release'),
  refused: undefined,
};

function errorOf({ code, detail }: Refusal): QuorateError {
  return new QuorateError(code, detail);
}

function oldMembers(why: string): QuorateError {
  return new QuorateError('UNIMPLEMENTED', `every member must know this request, but ${why}`);
}

function tooManyUncommitted(): QuorateError {
  return new QuorateError('TOO_MANY_REQUESTS', 'too many bytes wait to be committed');
}
