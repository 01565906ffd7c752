/** Frame-level session clients for tests: one over gRPC, and one in memory whose backpressure the test controls. */
import { type Client, type ClientDuplexStream, Metadata, type ServiceError } from '@grpc/grpc-js';
import { RangeRequest, PutRequest } from '../../../proto/gen/etcd/kv.ts';
import {
  ClientFrame,
  type Failure,
  type Goodbye,
  type Leadership,
  type Open,
  Outcome,
  type Read,
  type Reply,
  type Request,
  ServerFrame,
  type Welcome,
} from '../../../proto/gen/quorate/v1/session.ts';
import { encodeMessage } from '../../../server/rpc/framing/codec.ts';
import type { SessionExchange, SessionSource } from '../../../server/rpc/session/session-port.ts';

export type Asked = NonNullable<Request['request']>;

/** Records every frame that a client received, in order. */
export class Heard {
  readonly frames: ServerFrame[] = [];
  isEnded = false;

  take(bytes: Uint8Array): void {
    this.frames.push(ServerFrame.decode(bytes));
  }

  get welcome(): Welcome | undefined {
    return this.frames.flatMap(({ frame }) => (frame?.$case === 'welcome' ? [frame.value] : []))[0];
  }
  get goodbye(): Goodbye | undefined {
    return this.frames.flatMap(({ frame }) => (frame?.$case === 'goodbye' ? [frame.value] : []))[0];
  }
  get leaderships(): readonly Leadership[] {
    return this.frames.flatMap(({ frame }) => (frame?.$case === 'leadership' ? [frame.value] : []));
  }
  /** The replies, grouped by frame. */
  get batches(): readonly (readonly Reply[])[] {
    return this.frames.flatMap(({ frame }) => (frame?.$case === 'replies' ? [frame.value.replies] : []));
  }
  /** The member's wall-clock time in each frame of replies. */
  get times(): readonly number[] {
    return this.frames.flatMap(({ frame }) => (frame?.$case === 'replies' ? [Number(frame.value.wallTimeMs)] : []));
  }
  get replies(): readonly Reply[] {
    return this.batches.flat();
  }
  replyTo(number: number): Reply['reply'] {
    return this.replies.find((reply) => reply.number === BigInt(number))?.reply;
  }
  failureOf(number: number): string | undefined {
    const reply = this.replyTo(number);
    return reply?.$case === 'failure' ? formatFailure(reply.value) : undefined;
  }
}

/** Formats a failure as its code, its outcome and whether it is retryable. */
export function formatFailure({ code, outcome, retryable }: Failure): string {
  const outcomeName = Object.entries(Outcome).find(([, value]) => value === outcome)?.[0];
  return `${code} ${outcomeName}${retryable ? ' again' : ''}`;
}

export function openFrame(open: Partial<Open> = {}): Buffer {
  const value = { protocolVersion: 1, sessionId: 0n, clientName: 'test', ...open };
  return encodeMessage(ClientFrame, { frame: { $case: 'open', value } });
}

export function request(number: number, body: Asked | undefined, sequence = 0, timeoutMs = 0): Request {
  return { number: BigInt(number), sequence: BigInt(sequence), timeoutMs, request: body, traceparent: '' };
}

export function requestsFrame(requests: readonly Request[], settled = 0n): Buffer {
  return encodeMessage(ClientFrame, { frame: { $case: 'requests', value: { requests: [...requests], settled } } });
}

export function putting(key: string, value = '', rest: Partial<PutRequest> = {}): Asked {
  const bare = PutRequest.fromPartial({ key: Buffer.from(key), value: Buffer.from(value) });
  return { $case: 'put', value: { ...bare, ...rest } };
}

export function reading(
  key: string,
  consistency?: Read['consistency'],
  rest: Partial<RangeRequest> = {},
): Extract<Asked, { $case: 'read' }> {
  const range = { ...RangeRequest.fromPartial({ key: Buffer.from(key) }), ...rest };
  return { $case: 'read', value: { range, consistency } };
}

/** An in-memory session client. It accepts every frame at once unless the test turns on backpressure. */
export class MemoryClient {
  readonly received = new Heard();
  readonly exchange: SessionExchange;
  /** If false, every write reports backpressure until the test drains the client. */
  isWritable = true;
  isPaused = false;

  constructor(source: SessionSource) {
    this.exchange = source.open({
      write: (frame) => {
        this.received.take(frame);
        return this.isWritable;
      },
      pause: () => {
        this.isPaused = true;
      },
      resume: () => {
        this.isPaused = false;
      },
      end: () => {
        this.received.isEnded = true;
      },
    });
  }

  open(open?: Partial<Open>): void {
    this.exchange.receive(openFrame(open));
  }

  send(requests: readonly Request[], settled = 0n): void {
    this.exchange.receive(requestsFrame(requests, settled));
  }
}

export class GrpcClient {
  readonly received = new Heard();
  readonly call: ClientDuplexStream<Buffer, Buffer>;
  error: ServiceError | undefined;
  #changed = (): void => undefined;

  constructor(client: Client) {
    const pass = (bytes: Buffer): Buffer => bytes;
    this.call = client.makeBidiStreamRequest('/quorate.v1.Session/Exchange', pass, pass, new Metadata());
    this.call.on('data', (bytes: Buffer) => {
      this.received.take(bytes);
      this.#changed();
    });
    this.call.on('error', (error: ServiceError) => {
      this.error = error;
      this.#changed();
    });
    this.call.on('end', () => {
      this.received.isEnded = true;
      this.#changed();
    });
  }

  open(open?: Partial<Open>): void {
    this.call.write(openFrame(open));
  }

  send(requests: readonly Request[], settled = 0n): void {
    this.call.write(requestsFrame(requests, settled));
  }

  async until(holds: (received: Heard) => boolean): Promise<void> {
    while (!holds(this.received) && this.error === undefined) {
      await new Promise<void>((resolve) => {
        this.#changed = resolve;
      });
    }
    if (this.error !== undefined && !holds(this.received)) throw this.error;
  }
}
