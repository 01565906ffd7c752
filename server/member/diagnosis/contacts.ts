/**
 * Since when other members are silent. Those that follow the same leader have nothing to say to each other. So silence counts
 * only where there is no connection, or where a word is owed: an answer, or a leader's heartbeat.
 */
import type { Clock } from '../../lib/clock.js';
import type { PeerStatsTable } from '../../stats/peer-stats.js';
import type { PeerTransport } from '../../node/ports.js';
import type { NodeId } from '../../raft/types.js';

export interface ContactsParts {
  readonly transport: Pick<PeerTransport, 'levelOf'>;
  readonly measures: Pick<PeerStatsTable, 'all'>;
  /** Why there is no connection to a member. */
  readonly problemOf: (peer: NodeId) => string | undefined;
  readonly clock: Pick<Clock, 'now'>;
  /** A leader has to be heard at least twice in that time. */
  readonly electionMs: number;
}

export interface Contact {
  readonly isConnected: boolean;
  /** Undefined: never heard of since this process began. */
  readonly silenceMs: number | undefined;
  /** Why there is no connection, where that is known. */
  readonly problem: string | undefined;
}

export class Contacts {
  readonly #parts: ContactsParts;
  /** Since when a word is owed, unless one was heard later. */
  readonly #owedSince = new Map<NodeId, number>();
  /** When there was surely a connection. */
  readonly #connectedAt = new Map<NodeId, number>();

  constructor(parts: ContactsParts) {
    this.#parts = parts;
  }

  heardAt(peer: NodeId): number | undefined {
    return this.#parts.measures.all().get(peer)?.heardAt;
  }

  /** It was asked something that each member answers at once. */
  asked(peer: NodeId): void {
    if (this.#silenceOf(peer) === undefined) this.#owedSince.set(peer, this.#parts.clock.now());
  }

  /** To be looked at from time to time: else nobody knows when a connection broke. */
  of(peer: NodeId, isLeader: boolean): Contact {
    const { transport, problemOf, clock, electionMs } = this.#parts;
    const now = clock.now();
    const heardAt = this.heardAt(peer) ?? -Infinity;
    // It stays owed when another one leads: the new leader asks, and must not think that the silence began then.
    if (isLeader && now - heardAt > electionMs / 2 && heardAt !== -Infinity) this.#owedSince.set(peer, heardAt);
    if (transport.levelOf(peer) === undefined) {
      const lastSign = Math.max(heardAt, this.#connectedAt.get(peer) ?? -Infinity);
      // 0 would say that nothing was ever heard of it.
      const silenceMs = lastSign === -Infinity ? undefined : Math.max(1, now - lastSign);
      return { isConnected: false, silenceMs, problem: problemOf(peer) };
    }
    this.#connectedAt.set(peer, now);
    return { isConnected: true, silenceMs: this.#silenceOf(peer) ?? 0, problem: undefined };
  }

  /** Undefined: it owes no word. */
  #silenceOf(peer: NodeId): number | undefined {
    const since = this.#owedSince.get(peer);
    const isOwed = since !== undefined && (this.heardAt(peer) ?? -Infinity) <= since;
    return isOwed ? this.#parts.clock.now() - since : undefined;
  }

  /** It is no member any more. */
  forget(peer: NodeId): void {
    this.#owedSince.delete(peer);
    this.#connectedAt.delete(peer);
  }
}
