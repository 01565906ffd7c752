/**
 * The links to the other members, overheard: what they say to each other about elections and snapshots tells more than the
 * state of this member does. It changes nothing of what passes.
 */
import type { OutgoingSnapshot, PeerMessage, PeerReceiver, PeerTransport } from '../../node/ports.js';
import type { LogIndex, Message, NodeId } from '../../raft/types.js';

export interface Overhearing {
  /** This member says something to another one. */
  said(to: NodeId, message: Message): void;
  /** Before this member acts on it. */
  heard(from: NodeId, message: Message): void;
  snapshotSent(to: NodeId, index: LogIndex): void;
  snapshotFailed(to: NodeId, error: unknown): void;
}

export class TransportTap implements PeerTransport {
  /** To be set before the member starts. */
  listener: Overhearing | undefined;
  readonly #transport: PeerTransport;

  constructor(transport: PeerTransport) {
    this.#transport = transport;
  }

  start(receiver: PeerReceiver): Promise<void> {
    return this.#transport.start({
      receive: (from, message) => {
        if (message.kind === 'raft') this.listener?.heard(from, message.message);
        receiver.receive(from, message);
      },
      receiveSnapshot: (snapshot) => receiver.receiveSnapshot(snapshot),
      unreachable: (peer) => receiver.unreachable(peer),
    });
  }

  send(to: NodeId, message: PeerMessage): void {
    if (message.kind === 'raft') this.listener?.said(to, message.message);
    this.#transport.send(to, message);
  }

  async sendSnapshot(to: NodeId, snapshot: OutgoingSnapshot): Promise<LogIndex> {
    try {
      const index = await this.#transport.sendSnapshot(to, snapshot);
      this.listener?.snapshotSent(to, index);
      return index;
    } catch (error) {
      this.listener?.snapshotFailed(to, error);
      throw error;
    }
  }

  levelOf(peer: NodeId): number | undefined {
    return this.#transport.levelOf(peer);
  }

  stop(): Promise<void> {
    return this.#transport.stop();
  }
}
