/**
 * How the leader replicates to one peer.
 *
 * probe      one append at a time, until the leader finds where the logs match
 * replicate  appends are pipelined, bounded in messages and bytes
 * snapshot   the peer needs a snapshot; no appends are sent until the transfer ends
 *
 * Invariant: match < next. Invariant: match only rises, and everything up to it is durable on the peer.
 */
import { assert } from '../../common/assert.ts';
import type { LogIndex, NodeId } from './types.ts';

export type ProgressMode = 'probe' | 'replicate' | 'snapshot';

export interface InflightLimits {
  readonly messagesMax: number;
  readonly bytesMax: number;
}

/** A read-only copy of a peer's Progress, for status reports. */
export interface PeerStatus {
  readonly id: NodeId;
  readonly mode: ProgressMode;
  readonly match: LogIndex;
  readonly next: LogIndex;
  readonly recentActive: boolean;
  readonly wasActive: boolean;
  readonly answers: number;
}

interface Inflight {
  readonly lastIndex: LogIndex;
  readonly bytes: number;
}

export class Progress {
  #mode: ProgressMode = 'probe';
  #match: LogIndex = 0;
  #next: LogIndex;
  #inflights: Inflight[] = [];
  #inflightBytes = 0;
  readonly #limits: InflightLimits;
  /** In probe mode: an append awaits its response. Until then, only an empty append follows each heartbeat response. */
  probeSent = false;
  /** Whether the peer has responded since the last CheckQuorum. */
  recentActive = false;
  /** Number of heartbeats that the peer has responded to in this term. */
  answers = 0;
  /** The value of `recentActive` before the last CheckQuorum reset it to false. */
  wasActive = false;
  /** The commit index last sent to this peer. */
  sentCommit: LogIndex = 0;
  /**
   * The highest log index that a client request on the peer is waiting to see committed. Other requests on the peer may
   * be waiting for lower indexes.
   */
  awaitedCommit: LogIndex = 0;

  constructor(next: LogIndex, limits: InflightLimits) {
    this.#next = next;
    this.#limits = limits;
  }

  get mode(): ProgressMode {
    return this.#mode;
  }
  get match(): LogIndex {
    return this.#match;
  }
  get next(): LogIndex {
    return this.#next;
  }
  get facts(): Omit<PeerStatus, 'id'> {
    const { mode, match, next, recentActive, wasActive, answers } = this;
    return { mode, match, next, recentActive, wasActive, answers };
  }
  get inflightCount(): number {
    return this.#inflights.length;
  }
  get inflightBytes(): number {
    return this.#inflightBytes;
  }

  /** Returns whether the peer has entries that it does not know are committed, and an append can be sent to it now. */
  needsCommitUpdate(commitIndex: LogIndex): boolean {
    return this.#mode === 'replicate' && !this.isPaused && this.sentCommit < Math.min(this.#match, commitIndex);
  }

  get isPaused(): boolean {
    switch (this.#mode) {
      case 'probe':
        return this.probeSent;
      case 'replicate':
        return this.#inflights.length >= this.#limits.messagesMax || this.#inflightBytes >= this.#limits.bytesMax;
      case 'snapshot':
        return true;
    }
  }

  becomeProbe(): void {
    this.#setMode('probe');
    this.#next = this.#match + 1;
  }

  becomeReplicate(): void {
    this.#setMode('replicate');
    this.#next = this.#match + 1;
  }

  /**
   * Handles a peer's acceptance of a probe, and enters replicate mode if the match index advanced. Otherwise the
   * response may be late or a duplicate, so only one more probe is allowed: entering replicate mode on each such
   * response would resend a whole inflight window.
   */
  probeAnswered(hasAdvanced: boolean): void {
    if (hasAdvanced) this.becomeReplicate();
    else this.probeSent = false;
  }

  becomeSnapshot(): void {
    this.#setMode('snapshot');
  }

  /** Ends snapshot mode. `index` is the installed snapshot's index, or undefined to retry after a heartbeat. */
  snapshotEnded(index: LogIndex | undefined): void {
    if (this.#mode !== 'snapshot') return;
    this.becomeProbe();
    if (index === undefined) this.probeSent = true;
    else this.#next = Math.max(this.#next, index + 1);
  }

  /** Records that an append with entries up to `lastIndex` was sent. */
  sent(lastIndex: LogIndex, bytes: number): void {
    if (this.#mode === 'probe') {
      this.probeSent = true;
      return;
    }
    if (lastIndex < this.#next) return;
    assert(!this.isPaused, 'sending to a paused peer', { next: this.#next });
    this.#next = lastIndex + 1;
    this.#inflights.push({ lastIndex, bytes });
    this.#inflightBytes += bytes;
  }

  /** Records that the peer has all entries up to `index`. Returns true if the match index advanced. */
  acknowledged(index: LogIndex): boolean {
    this.#freeTo(index);
    if (index <= this.#match) return false;
    this.#match = index;
    this.#next = Math.max(this.#next, index + 1);
    return true;
  }

  /**
   * Handles the rejection of an append whose previous index was `rejected`. `hint` is the last index that could match.
   * Returns false if the rejection is stale: late, duplicated, or for an append sent before `next` last decreased.
   */
  rejected(rejected: LogIndex, hint: LogIndex): boolean {
    const next = Math.min(rejected, hint + 1);
    // Ignore a rejection that would move `next` back to entries that the peer has already acknowledged. Either it
    // arrived out of order, and acting on it would resend all inflight appends and cause more rejections. Or the peer
    // lost its disk, and would reject every retry in a busy loop.
    if (next <= this.#match) return false;
    if (this.#mode === 'replicate') {
      this.becomeProbe();
      return true;
    }
    if (this.#mode !== 'probe' || this.#next - 1 !== rejected) return false;
    this.#next = next;
    this.probeSent = false;
    return true;
  }

  #setMode(mode: ProgressMode): void {
    this.#mode = mode;
    this.probeSent = false;
    this.#inflights = [];
    this.#inflightBytes = 0;
  }

  #freeTo(index: LogIndex): void {
    let done = 0;
    for (const inflight of this.#inflights) {
      if (inflight.lastIndex > index) break;
      done += 1;
      this.#inflightBytes -= inflight.bytes;
    }
    if (done > 0) this.#inflights.splice(0, done);
  }
}
