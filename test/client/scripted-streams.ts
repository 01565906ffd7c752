/** A fake stream on which the test plays the member: it inspects the sent messages and supplies the responses. */
import { ConnectionManager } from '../../client/calls/failover/connection-manager.ts';
import { MemberRotation } from '../../client/core/member-rotation.ts';
import type { Clock } from '../../client/lib/clock.ts';
import type { Random } from '../../client/lib/random.ts';
import type { CallStatus, Connection, Metadata, Stream, StreamHandler } from '../../client/transport/transport.ts';

export class ScriptedStream implements Stream {
  readonly sent: Uint8Array[] = [];
  isPaused = false;
  isOver = false;
  readonly #handler: StreamHandler;
  readonly member: string;
  readonly method: string;
  readonly metadata: Metadata;

  constructor(member: string, method: string, metadata: Metadata, handler: StreamHandler) {
    this.member = member;
    this.method = method;
    this.metadata = metadata;
    this.#handler = handler;
  }

  send(bytes: Uint8Array, done?: () => void): void {
    this.sent.push(bytes);
    done?.();
  }
  pause(): void {
    this.isPaused = true;
  }
  resume(): void {
    this.isPaused = false;
  }
  cancel(): void {
    this.end({ name: 'CANCELLED', text: 'from here', wasSent: true });
  }

  deliver(bytes: Uint8Array): void {
    if (!this.isOver) this.#handler.onMessage(bytes);
  }

  end(status: CallStatus = { name: 'UNAVAILABLE', text: 'Connection dropped', wasSent: true }): void {
    if (this.isOver) return;
    this.isOver = true;
    this.#handler.onEnd(status);
  }
}

export class ScriptedMembers {
  readonly streams: ScriptedStream[] = [];
  /** The byte count that every connection reports. */
  bytesReceived = 0;
  /** Called for each new stream, before the client sends on it. */
  onStream: (stream: ScriptedStream) => void = () => undefined;

  get last(): ScriptedStream {
    const last = this.streams.at(-1);
    if (last === undefined) throw new Error('nobody has opened a stream');
    return last;
  }

  /** Returns a manager that starts at the first address. By default, its backoff is always the longest. */
  manager(
    clock: Clock,
    addresses: readonly string[] = ['a:1', 'b:1'],
    random: Random = { below: (bound) => bound - 1 },
  ) {
    const transport = { connect: (address: string) => this.connectionTo(address) };
    return new ConnectionManager({
      transport,
      rotation: new MemberRotation(addresses, { below: () => 0 }),
      clock,
      random,
    });
  }

  connectionTo(member: string): Connection {
    const received = (): number => this.bytesReceived;
    return {
      get bytesReceived() {
        return received();
      },
      unary: () => {
        throw new Error('no unary calls here');
      },
      stream: (method, metadata, handler) => {
        const stream = new ScriptedStream(member, method, metadata, handler);
        this.streams.push(stream);
        this.onStream(stream);
        return stream;
      },
      close: () => undefined,
    };
  }
}
