/** Settings of the Raft core. Time is measured in ticks, and the node decides how long a tick is. */
import { assert } from '../../common/assert.ts';
import type { NodeId } from './types.ts';

export interface RaftConfig {
  readonly id: NodeId;
  /** The number of times this member has started. It keeps ReadIndex request IDs unique across restarts. */
  readonly boot: number;
  /** The lowest term in which this member campaigns before it has known a leader, unless it is the only member. */
  readonly termFloor?: number;
  /** Ticks without a message from a leader before a member may start an election. At least twice `heartbeatTicks`. */
  readonly electionTicks: number;
  readonly heartbeatTicks: number;
  /** Maximum bytes of entries in one append request. A larger entry is sent by itself. */
  readonly appendBytesMax: number;
  readonly inflightMessagesMax: number;
  readonly inflightBytesMax: number;
  /** Maximum bytes of uncommitted entries, beyond which the leader rejects proposals. */
  readonly uncommittedBytesMax: number;
  /** Maximum number of committed entries in one Ready. */
  readonly applyPageEntriesMax: number;
  readonly applyPageBytesMax: number;
  /** Maximum unconfirmed reads: of all members on a leader, of this member on a follower. Further reads are dropped. */
  readonly pendingReadsMax: number;
}

export const RAFT_DEFAULTS = {
  electionTicks: 100,
  heartbeatTicks: 10,
  appendBytesMax: 1024 * 1024,
  inflightMessagesMax: 256,
  inflightBytesMax: 16 * 1024 * 1024,
  uncommittedBytesMax: 64 * 1024 * 1024,
  applyPageEntriesMax: 1024,
  // Committed entries are applied in batches of at most this size, which takes about 3 ms for small commands.
  applyPageBytesMax: 32 * 1024,
  pendingReadsMax: 8192,
} as const satisfies Omit<RaftConfig, 'id' | 'boot'>;

export function assertConfig(config: RaftConfig): void {
  assert(config.id > 0n, 'member id must be positive', { id: config.id });
  assert(config.boot >= 1, 'boot counts from 1', { boot: config.boot });
  assert(config.heartbeatTicks >= 1, 'heartbeatTicks >= 1', { heartbeatTicks: config.heartbeatTicks });
  assert(config.electionTicks >= 2 * config.heartbeatTicks, 'electionTicks >= 2 * heartbeatTicks', {
    electionTicks: config.electionTicks,
    heartbeatTicks: config.heartbeatTicks,
  });
  assert(config.inflightMessagesMax >= 1, 'inflightMessagesMax >= 1');
  assert(config.inflightBytesMax >= 1, 'inflightBytesMax >= 1');
  assert(config.pendingReadsMax >= 1, 'pendingReadsMax >= 1');
  assert(config.applyPageEntriesMax >= 1, 'applyPageEntriesMax >= 1');
}
