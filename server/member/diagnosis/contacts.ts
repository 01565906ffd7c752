/**
 * Tracks how long each peer has been silent. Followers do not talk to each other, so silence counts only while a peer
 * is disconnected or a message from it is expected: a response, or the leader's heartbeat.
 */
import type { Clock } from '../../lib/clock.ts';
import type { PeerStatsTable } from '../../stats/peer-stats.ts';
import { isConnected, type PeerTransport } from '../../node/ports.ts';
import type { NodeId } from '../../raft/types.ts';

export interface ContactsDeps {
  readonly transport: Pick<PeerTransport, 'levelOf'>;
  readonly peerStats: Pick<PeerStatsTable, 'all'>;
  /** Returns why a peer is not connected, if known. */
  readonly problemOf: (peer: NodeId) => string | undefined;
  readonly clock: Pick<Clock, 'now'>;
  /** The election timeout. A leader that sends nothing for half of it counts as silent. */
  readonly electionMs: number;
}

export interface Contact {
  readonly isConnected: boolean;
  /** How long the peer has been silent, or undefined if this process has never had contact with it. */
  readonly silenceMs: number | undefined;
  /** Why the peer is not connected, if known. */
  readonly problem: string | undefined;
}

export class Contacts {
  readonly #deps: ContactsDeps;
  /** For each peer, the time since which a message from it is expected. The peer counts as silent until one arrives. */
  readonly #expectedSince = new Map<NodeId, number>();
  /** The last time at which each peer was seen to be connected. */
  readonly #connectedAt = new Map<NodeId, number>();

  constructor(deps: ContactsDeps) {
    this.#deps = deps;
  }

  lastContactAt(peer: NodeId): number | undefined {
    return this.#deps.peerStats.all().get(peer)?.lastContactAt;
  }

  /** Records that `peer` was sent a request that it should respond to immediately. */
  requestSent(peer: NodeId): void {
    if (this.#silenceOf(peer) === undefined) this.#expectedSince.set(peer, this.#deps.clock.now());
  }

  /**
   * Returns whether the peer is connected and how long it has been silent. Call it periodically, because the time of a
   * disconnect is found by polling.
   */
  of(peer: NodeId, isLeader: boolean): Contact {
    const { transport, problemOf, clock, electionMs } = this.#deps;
    const now = clock.now();
    const lastContactAt = this.lastContactAt(peer) ?? -Infinity;
    // Count the leader's silence from its last message, so that later requests to the leader do not restart the count.
    if (isLeader && now - lastContactAt > electionMs / 2 && lastContactAt !== -Infinity)
      this.#expectedSince.set(peer, lastContactAt);
    if (!isConnected(transport, peer)) {
      const lastSign = Math.max(lastContactAt, this.#connectedAt.get(peer) ?? -Infinity);
      // Report at least 1 ms of silence, because in the response 0 means that the peer was never reached.
      const silenceMs = lastSign === -Infinity ? undefined : Math.max(1, now - lastSign);
      return { isConnected: false, silenceMs, problem: problemOf(peer) };
    }
    this.#connectedAt.set(peer, now);
    return { isConnected: true, silenceMs: this.#silenceOf(peer) ?? 0, problem: undefined };
  }

  /** Returns how long an expected message from `peer` is overdue, or undefined if none is expected. */
  #silenceOf(peer: NodeId): number | undefined {
    const since = this.#expectedSince.get(peer);
    const isExpected = since !== undefined && (this.lastContactAt(peer) ?? -Infinity) <= since;
    return isExpected ? this.#deps.clock.now() - since : undefined;
  }

  forget(peer: NodeId): void {
    this.#expectedSince.delete(peer);
    this.#connectedAt.delete(peer);
  }
}
