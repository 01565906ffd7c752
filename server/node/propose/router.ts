/**
 * Routes pending proposals into the leader's log: directly if this member leads, and otherwise by forwarding. A
 * proposal that a follower forwards here is appended at most once, and rejected only if it is certainly not in the log.
 */
import { QuorateError } from '../../lib/quorate-error.ts';
import type { Raft } from '../../raft/raft.ts';
import type { LogIndex, NodeId } from '../../raft/types.ts';
import type { ClusterLevel } from './cluster-level.ts';
import { batchLengths, encodeBatch } from '../codec/entry-batch.ts';
import { SeenForwards } from './forwards.ts';
import { LIMITS } from '../limits.ts';
import { type Appended, ConfChanges, type ConfChangesDeps, type Refusal } from './conf-changes.ts';
import type { Forward, ForwardRefusal, ForwardResult, PeerTransport, RefusedForward } from '../ports.ts';
import type { Attempt, Proposal, Proposals } from './proposals.ts';
import type { WriteAdmission } from './write-admission.ts';

export interface ProposalRouterDeps extends ConfChangesDeps {
  readonly raft: Pick<Raft, 'role' | 'leader' | 'term' | 'awaitCommit' | 'hasMatchedLeader' | 'checkLeaderEntry'> &
    ConfChangesDeps['raft'];
  readonly proposals: Proposals;
  readonly transport: Pick<PeerTransport, 'send' | 'levelOf'>;
  readonly level: Pick<ClusterLevel, 'reach'>;
  readonly admission?: Pick<WriteAdmission, 'admit'> | undefined;
  readonly boot: number;
  /** A forwarded proposal that the leader has not acknowledged for this long is probably lost, and is resent. */
  readonly resendMs: number;
}

export class ProposalRouter {
  readonly #deps: ProposalRouterDeps;
  readonly #seen: SeenForwards;
  readonly #changes: ConfChanges;

  /** Must run at startup, when `raft.term` is the last term in which this member may have led before restarting. */
  constructor(deps: ProposalRouterDeps) {
    this.#deps = deps;
    this.#changes = new ConfChanges(deps);
    this.#seen = new SeenForwards(deps.raft.term);
  }

  /** Appends or forwards all waiting proposals, if a leader is known. */
  placeWaiting(now: number): void {
    const { raft, proposals } = this.#deps;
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
    return { attempt: this.#deps.proposals.forwarded(proposal, this.#deps.raft.term, now), data, level };
  }

  /**
   * Returns whether the leader supports the proposal's feature level; if not, fails or requeues the proposal. A leader
   * of the previous release cannot decode a newer command.
   */
  #isKnownToLeader(proposal: Proposal): boolean {
    if (proposal.level === 0) return true;
    const { raft, proposals, transport } = this.#deps;
    const known = transport.levelOf(raft.leader);
    if (known === undefined) proposals.putBack(proposal);
    else if (known < proposal.level) proposals.fail(proposal, oldLeader());
    return known !== undefined && known >= proposal.level;
  }

  /** Retries rejected proposals and resends unacknowledged forwarded ones, which the leader deduplicates. */
  tick(now: number): void {
    const { raft, proposals, resendMs } = this.#deps;
    proposals.retryRefused();
    this.#changes.tick();
    if (raft.role !== 'leader' && raft.leader !== 0n) {
      this.#forward(proposals.resend(raft.term, now - resendMs, now));
    }
  }

  take(from: NodeId, forward: Forward): void {
    const { raft, transport, level } = this.#deps;
    const { term, boot } = forward;
    const accepted: { attempt: number; index: LogIndex }[] = [];
    const refused: RefusedForward[] = [];
    const isLeader = raft.role === 'leader' && raft.term === term;
    for (const { attempt, data } of forward.proposals) {
      const key = { term, from, boot, attempt };
      if (!isLeader) {
        // This member does not lead `term`, but may have appended the proposal while it did. A rejection makes the
        // sender propose it again, so reject it only if it was certainly never appended.
        if (this.#seen.isCertainlyNotTaken(key)) refused.push({ attempt, reason: 'retry' });
        continue;
      }
      if (!this.#seen.isNew(key)) {
        if (this.#seen.wasRefused(key)) refused.push({ attempt, reason: 'retry' });
        continue;
      }
      const levelResult = forward.level === 0 ? 'reached' : level.reach(forward.level);
      if (levelResult !== 'reached') {
        if (levelResult === 'later') refused.push({ attempt, reason: 'retry' });
        else refused.push({ attempt, reason: 'refused', refusal: levelResult.refusal });
        continue;
      }
      const result = this.#append(data, forward.level);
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
    const { proposals, raft } = this.#deps;
    if (boot !== this.#deps.boot) return;
    if (!raft.hasMatchedLeader) for (const { index } of accepted) raft.checkLeaderEntry({ term, index });
    for (const { attempt, index } of accepted) proposals.forwardAccepted(term, attempt, index);
    for (const { attempt, reason, refusal } of refused) {
      const error = refusal === undefined ? errorsOfRefusals[reason]?.() : refusalToError(refusal);
      proposals.forwardRefused(term, attempt, error);
    }
  }

  /** Appends the proposals as one log entry. */
  #place(together: readonly Proposal[]): void {
    const { proposals, level } = this.#deps;
    const needed = together[0]?.level ?? 0;
    const data = encodeBatch(together.map((proposal) => proposal.data));
    const result = needed === 0 ? 'reached' : level.reach(needed);
    if (result !== 'reached') {
      for (const proposal of together) {
        if (result === 'later') proposals.putBack(proposal);
        else proposals.fail(proposal, refusalToError(result.refusal));
      }
      return;
    }
    const placed = this.#append(data, needed);
    for (const proposal of together) {
      if (placed.ok) proposals.placed(proposal, placed.id.term, placed.id.index);
      else if (placed.reason === 'refused') proposals.fail(proposal, refusalToError(placed.refusal));
      else if (placed.reason === 'tooManyUncommitted') proposals.fail(proposal, tooManyUncommitted());
      else proposals.putBack(proposal);
    }
  }

  #append(data: Uint8Array, level: number): Appended {
    const append = (): Appended => this.#changes.append(data, level);
    return this.#deps.admission?.admit(data, append) ?? append();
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

  /** Forwards proposals to the leader in one message. They must all require the same feature level. */
  #send(attempts: readonly Attempt[]): void {
    const { raft, transport, boot } = this.#deps;
    const proposals = attempts.map(({ attempt, data }) => ({ attempt, data }));
    transport.send(raft.leader, { kind: 'forward', term: raft.term, boot, level: attempts[0]?.level ?? 0, proposals });
  }
}

const errorsOfRefusals: Readonly<Record<ForwardRefusal, (() => QuorateError) | undefined>> = {
  retry: undefined,
  tooManyRequests: tooManyUncommitted,
  refused: undefined,
};

function refusalToError({ code, detail }: Refusal): QuorateError {
  return new QuorateError(code, detail);
}

function oldLeader(): QuorateError {
  return new QuorateError(
    'UNIMPLEMENTED',
    'every member must support this request, but the leader runs an older release',
  );
}

function tooManyUncommitted(): QuorateError {
  return new QuorateError('TOO_MANY_REQUESTS', 'too many uncommitted bytes in the log');
}
