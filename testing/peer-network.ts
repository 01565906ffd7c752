/** Connects the Raft nodes of a test cluster over the virtual network. */
import { FEATURE_LEVEL } from '../server/lib/feature-level.ts';
import type { PeerReceiver, PeerTransport } from '../server/node/ports.ts';
import type { NodeId } from '../server/raft/types.ts';
import { channelOf } from '../server/rpc/peer/peer-frames.ts';
import type { Timeline } from './timeline.ts';
import { streamOf } from './virtual/draws.ts';
import { VirtualNetwork } from './virtual/network.ts';
import type { SimProcess } from './virtual/process.ts';
import { type PeerProcess, SnapshotStreams } from './virtual/snapshot-streams.ts';
import type { VirtualTime } from './virtual/time.ts';

export interface MemberProcess extends PeerProcess {
  receiver: PeerReceiver | undefined;
}

export class PeerNetwork extends VirtualNetwork {
  readonly #running = new Map<NodeId, MemberProcess>();
  readonly #snapshots: SnapshotStreams;

  constructor(time: VirtualTime, seed: number, timeline: Pick<Timeline, 'add'>) {
    super(time, streamOf(seed, 'network'));
    this.#snapshots = new SnapshotStreams({
      time,
      incarnationOf: (id) => this.#running.get(id),
      isCut: (from, to) => this.isCut(from, to),
      latencyMs: (from, to) => this.latencyMs(from, to),
      installed: (from, to) => timeline.add(`m${to} catches up from a snapshot of m${from}`),
    });
  }

  processStarted(id: NodeId, process: SimProcess): MemberProcess {
    const started = { host: { id }, process, receiver: undefined };
    this.#running.set(id, started);
    return started;
  }

  processEnded(ended: MemberProcess): void {
    const { id } = ended.host;
    this.#running.delete(id);
    this.#snapshots.processEnded(ended);
    // Each channel closes after its last message.
    for (const to of this.#running.keys()) {
      this.#send(id, to, 'bulk', (receiver) => {
        receiver.unreachable(id);
        this.#send(id, to, 'control', (later) => later.exited(id));
      });
    }
  }

  transportOf(own: MemberProcess): PeerTransport {
    const { id } = own.host;
    return {
      start: async (receiver) => {
        own.receiver = receiver;
      },
      send: (to, message) => {
        if (own.process.isEnded) return;
        // Without latency, every member's quorum clock equals the virtual time.
        const ms = message.kind === 'clockRequest' || message.kind === 'clockResponse' ? 0 : undefined;
        this.#send(id, to, channelOf(message), (receiver) => receiver.receive(id, message), ms);
      },
      levelOf: (to) =>
        this.#running.get(to)?.receiver === undefined || this.isCut(id, to) ? undefined : FEATURE_LEVEL,
      sendSnapshot: (to, snapshot) => this.#snapshots.send(own, to, snapshot),
      stop: async () => {
        own.receiver = undefined;
      },
    };
  }

  #send(from: NodeId, to: NodeId, channel: Channel, take: (receiver: PeerReceiver) => void, ms?: number): void {
    if (this.isCut(from, to)) return;
    this.carry(this.link(from, to), channel, ms ?? this.latencyMs(from, to), () => {
      const { process, receiver } = this.#running.get(to) ?? {};
      if (receiver !== undefined && !this.isCut(from, to)) process?.run(() => take(receiver));
    });
  }
}

type Channel = Parameters<VirtualNetwork['carry']>[1];
