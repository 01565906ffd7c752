/**
 * Checks the logs on the disks. Logs match wherever they share an entry, have no holes and never lose a committed
 * entry. The hard state never goes back, and an append is durable before it is acknowledged. Each newly durable entry
 * is checked against its predecessor, so whole logs match by induction.
 */
import type { RaftNode } from '../../../../server/node/raft-node.ts';
import { describeMessage } from '../../../server/raft/describe.ts';
import type { RaftStatus } from '../../../../server/raft/raft.ts';
import type { PeerStatus } from '../../../../server/raft/progress.ts';
import type { AppendResponse, LogIndex, NodeId, Term } from '../../../../server/raft/types.ts';
import type { Committed } from './committed.ts';
import type { DurableImage, LogChange } from './durable-image.ts';
import type { Entries } from './entries.ts';
import type { Report } from './check-report.ts';

/** The durable term, vote and log pointers of a member as of the last check. */
interface Promised {
  readonly term: number;
  readonly vote: NodeId;
  readonly startIndex: number;
  readonly appliedIndex: number;
}

export class LogChecks {
  readonly #report: Report;
  readonly #committed: Committed;
  readonly #entries: Entries;
  readonly #promised = new Map<NodeId, Promised>();
  /** The last seen match index and leader term, by leader and peer. */
  readonly #matches = new Map<string, { readonly term: Term; readonly match: LogIndex }>();

  constructor(report: Report, committed: Committed, entries: Entries) {
    this.#report = report;
    this.#committed = committed;
    this.#entries = entries;
  }

  /** Checks the log changes that a sync has made durable. */
  synced(id: NodeId, image: DurableImage, changes: readonly LogChange[]): void {
    for (const { index, before } of changes) {
      if (index <= image.logStart.index) continue;
      const now = image.termAt(index);
      this.#checkKept(id, index, before, now);
      if (now === undefined) continue;
      this.#checkFollows(id, image, index);
      // A write that replaces entries must also delete the old entries after them.
      if (image.termAt(index + 1) !== undefined) this.#checkFollows(id, image, index + 1);
    }
    this.#checkHardState(id, image);
    if (image.logStart.index !== this.#promised.get(id)?.startIndex) this.checkPointers(id, image);
  }

  /** Checks a disk after a kill or a power cut. `before` has the log that was durable before. */
  crashed(id: NodeId, image: DurableImage, before: DurableImage): void {
    image.takeChanges();
    const { index: start } = image.logStart;
    for (let index = start + 1; index <= image.lastIndex; index += 1) this.#checkFollows(id, image, index);
    for (let index = start + 1; index <= Math.min(before.lastIndex, this.#committed.index); index += 1) {
      this.#checkKept(id, index, before.termAt(index), image.termAt(index));
    }
    this.#checkHardState(id, image);
    this.checkPointers(id, image);
  }

  accepted(message: AppendResponse, image: DurableImage): void {
    const { index, term } = message;
    if (image.lastIndex >= index && image.hardState.term >= term) return;
    this.#report('append-durable', `${describeMessage(message)} is sent before the append is durable`);
  }

  /**
   * Checks a leader's match index after an acknowledgment. Only an acknowledgment of the current term may raise it. The
   * entry must be on the peer's disk, unless the peer is in a later term, whose leader may have replaced it.
   */
  matched({ id, core }: RaftNode, { id: peer, match }: PeerStatus, ack: AppendResponse, image: DurableImage): void {
    const key = `${id}/${peer}`;
    const known = this.#matches.get(key);
    const isRaised = known?.term !== core.term || known.match < match;
    this.#matches.set(key, { term: core.term, match });
    if (isRaised && match > 0 && ack.term < core.term) {
      this.#report('match-own-term', `m${id} leads term ${core.term} and accepts the stale ${describeMessage(ack)}`);
    }
    const term = core.termAt(match);
    if (term === undefined || image.hardState.term > core.term || image.holds({ index: match, term })) return;
    const { lastIndex } = image;
    this.#report(
      'match-durable',
      `m${id} assumes that m${peer} has ${term}/${match}, but its log ends at ${image.termAt(lastIndex)}/${lastIndex}`,
    );
  }

  /** Checks that start <= applied <= last, and that the start and applied indexes never decrease. */
  checkPointers(id: NodeId, image: DurableImage): void {
    if (!image.isBooted) return;
    const { logStart, lastIndex, applied } = image;
    const appliedIndex = applied?.index ?? -1;
    const before = this.#promised.get(id);
    const pointers = `start ${logStart.index}, applied ${appliedIndex}, last ${lastIndex}`;
    if (logStart.index > appliedIndex || appliedIndex > lastIndex) {
      this.#report('pointers-in-order', `on the disk of m${id}: ${pointers}`);
    }
    if (before !== undefined && (logStart.index < before.startIndex || appliedIndex < before.appliedIndex)) {
      const text = `start ${before.startIndex}, applied ${before.appliedIndex}`;
      this.#report('pointers-never-fall', `on the disk of m${id}: from ${text} to ${pointers}`);
    }
    const { term, vote } = image.hardState;
    this.#promised.set(id, { term, vote, startIndex: logStart.index, appliedIndex });
  }

  /** Checks that a starting member has loaded exactly what is on its disk, and has applied its stored commit index. */
  checkStart(id: NodeId, image: DurableImage, status: RaftStatus): void {
    const { hardState, logStart, lastIndex } = image;
    if (status.appliedIndex !== hardState.commit) {
      const text = `has applied ${status.appliedIndex}, but its stored commit index is ${hardState.commit}`;
      this.#report('starts-applied', `m${id} ${text}`);
    }
    const is = [status.term, status.vote, status.startIndex, status.lastIndex, status.commitIndex];
    const should = [hardState.term, hardState.vote, logStart.index, lastIndex, hardState.commit];
    if (is.join() === should.join()) return;
    this.#report('starts-from-disk', `m${id} starts with ${is.join(', ')}; on its disk are ${should.join(', ')}`);
  }

  #checkKept(id: NodeId, index: number, before: number | undefined, now: number | undefined): void {
    if (before === undefined || before === now || this.#committed.termAt(index) !== before) return;
    this.#report('committed-kept', `m${id} had committed entry ${before}/${index} on its disk, and has ${now} now`);
  }

  #checkFollows(id: NodeId, image: DurableImage, index: number): void {
    const term = image.termAt(index);
    const before = image.termAt(index - 1);
    if (term === undefined || before === undefined) {
      this.#report('log-without-holes', `on the disk of m${id} at index ${term === undefined ? index : index - 1}`);
      return;
    }
    if (term < before) this.#report('log-terms-rise', `on the disk of m${id}: ${before} before ${term} at ${index}`);
    this.#entries.follows({ term, index }, before, `on the disk of m${id}`);
  }

  #checkHardState(id: NodeId, image: DurableImage): void {
    const { term, vote } = image.hardState;
    const before = this.#promised.get(id);
    if (before === undefined) {
      this.#promised.set(id, { term, vote, startIndex: 0, appliedIndex: 0 });
      return;
    }
    if (term < before.term) this.#report('term-never-falls', `on the disk of m${id}: ${before.term} to ${term}`);
    if (term === before.term && before.vote !== 0n && vote !== before.vote) {
      this.#report('one-vote', `on the disk of m${id} in term ${term}: for m${before.vote}, then for m${vote}`);
    }
    if (term !== before.term || vote !== before.vote) this.#promised.set(id, { ...before, term, vote });
  }
}
