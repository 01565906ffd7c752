/**
 * Wraps the peer transport to let a listener observe Raft messages and snapshot transfers, which reveal more about
 * elections than the node's state does. The traffic passes through unchanged.
 */
import type { OutgoingSnapshot, PeerMessage, PeerReceiver, PeerTransport } from '../../node/ports.ts';
import type { LogIndex, Message, NodeId } from '../../raft/types.ts';

export interface TransportListener {
  sent(to: NodeId, message: Message): void;
  /** Called when a Raft message arrives, before the node processes it. */
  received(from: NodeId, message: Message): void;
  exited(peer: NodeId): void;
  snapshotSent(to: NodeId, index: LogIndex): void;
  snapshotFailed(to: NodeId, error: unknown): void;
}

export class TransportTap implements PeerTransport {
  /** Observes the node's traffic with its peers, for diagnosis. Must be set before the node starts. */
  listener: TransportListener | undefined;
  readonly #transport: PeerTransport;

  constructor(transport: PeerTransport) {
    this.#transport = transport;
  }

  start(receiver: PeerReceiver): Promise<void> {
    return this.#transport.start({
      receive: (from, message) => {
        if (message.kind === 'raft') this.listener?.received(from, message.message);
        receiver.receive(from, message);
      },
      receiveSnapshot: (snapshot) => receiver.receiveSnapshot(snapshot),
      unreachable: (peer) => receiver.unreachable(peer),
      exited: (peer) => {
        this.listener?.exited(peer);
        receiver.exited(peer);
      },
    });
  }

  send(to: NodeId, message: PeerMessage): void {
    if (message.kind === 'raft') this.listener?.sent(to, message.message);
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
