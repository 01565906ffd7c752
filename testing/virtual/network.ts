/** The links between members. A link has latency, keeps the order of each channel, and can be cut or slowed down. */
import type { Random } from '../../server/lib/random.ts';
import type { NodeId } from '../../server/raft/types.ts';
import type { PeerChannel } from '../../server/rpc/peer/peer-frames.ts';
import { between } from './draws.ts';
import { UNITS_PER_MS, type VirtualTime } from './time.ts';

/** One direction between two members. */
export interface Link {
  /** The number of active partitions that cut this link. */
  cuts: number;
  /** Extra latency of every message: the sum of all active slowdowns. */
  slowMs: number;
  /** Arrival time of the latest message on each channel, in time units. Ordered messages never arrive before it. */
  readonly lastAt: Record<PeerChannel, number>;
}

const LATENCY_MS = { from: 0.1, to: 1 } as const;

export class VirtualNetwork {
  readonly #time: VirtualTime;
  readonly #random: Random;
  readonly #links = new Map<number, Link>();

  constructor(time: VirtualTime, random: Random) {
    this.#time = time;
    this.#random = random;
  }

  isCut(from: NodeId, to: NodeId): boolean {
    return this.link(from, to).cuts > 0;
  }

  cut(from: NodeId, to: NodeId): void {
    this.link(from, to).cuts += 1;
  }
  reconnect(from: NodeId, to: NodeId): void {
    this.link(from, to).cuts -= 1;
  }

  slow(from: NodeId, to: NodeId, ms: number): void {
    this.link(from, to).slowMs += ms;
  }

  /** Draws the latency of one message. */
  latencyMs(from: NodeId, to: NodeId, random = this.#random): number {
    return between(random, LATENCY_MS.from, LATENCY_MS.to) + this.link(from, to).slowMs;
  }

  /** Calls `arrive` after `ms`, but not before the earlier messages on `channel`. Without a channel, it may overtake. */
  carry(link: Link, channel: PeerChannel | undefined, ms: number, arrive: () => void): void {
    let at = this.#time.now + Math.ceil(ms * UNITS_PER_MS);
    if (channel !== undefined) {
      at = Math.max(at, link.lastAt[channel]);
      link.lastAt[channel] = at;
    }
    this.#time.at(at, arrive);
  }

  link(from: NodeId, to: NodeId): Link {
    const key = Number(from) * 1000 + Number(to);
    const known = this.#links.get(key);
    if (known !== undefined) return known;
    const link = { cuts: 0, slowMs: 0, lastAt: { control: 0, bulk: 0 } };
    this.#links.set(key, link);
    return link;
  }
}
