/** A Transport that calls members in the same process directly, without a network. */
import type {
  CallStatus,
  Connection,
  Metadata,
  Stream,
  StreamHandler,
  Transport,
  UnaryDone,
  UnaryOptions,
} from './transport.ts';

/** The in-process transport of an embedded member. It accepts the same calls as a gRPC connection. */
export type InProcessMember = Pick<Connection, 'unary' | 'stream'>;

const NOT_THERE: CallStatus = { name: 'UNAVAILABLE', text: 'the connection is closed', wasSent: false };
const ignore = (): void => undefined;

export class MemoryTransport implements Transport {
  readonly #members: ReadonlyMap<string, InProcessMember>;

  /** `members` maps a `host:port` to each member. The addresses are only labels, and need not exist. */
  constructor(members: ReadonlyMap<string, InProcessMember>) {
    this.#members = members;
  }

  connect(address: string): Connection {
    return new MemoryConnection(this.#members.get(address));
  }
}

class MemoryConnection implements Connection {
  /** Undefined for an unknown address, and after `close`. */
  #member: InProcessMember | undefined;
  /** The cancel functions of the calls in progress. */
  readonly #open = new Set<() => void>();

  constructor(member: InProcessMember | undefined) {
    this.#member = member;
  }

  unary(method: string, request: Uint8Array, options: UnaryOptions, done: UnaryDone): () => void {
    if (this.#member === undefined) {
      queueMicrotask(() => done(NOT_THERE, undefined));
      return ignore;
    }
    const cancel = this.#member.unary(method, request, options, (status, response) => {
      this.#open.delete(cancel);
      done(status, response);
    });
    this.#open.add(cancel);
    return cancel;
  }

  stream(method: string, metadata: Metadata, handler: StreamHandler): Stream {
    if (this.#member === undefined) {
      queueMicrotask(() => handler.onEnd(NOT_THERE));
      return { send: ignore, pause: ignore, resume: ignore, cancel: ignore };
    }
    const stream = this.#member.stream(method, metadata, {
      onMessage: (bytes) => handler.onMessage(bytes),
      onEnd: (status) => {
        this.#open.delete(cancel);
        handler.onEnd(status);
      },
    });
    const cancel = (): void => stream.cancel();
    this.#open.add(cancel);
    return stream;
  }

  close(): void {
    this.#member = undefined;
    for (const cancel of this.#open) cancel();
  }
}
