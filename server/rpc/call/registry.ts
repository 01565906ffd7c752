/** The table of gRPC methods that a server offers. Services register each method here once; transports look it up. */
import { HeapAccount } from '../../lib/heap-account.ts';
import { QuorateError } from '../../lib/quorate-error.ts';
import type { MethodStats, CallStats, CallType } from '../../stats/call-stats.ts';
import { status } from '@grpc/grpc-js';
import { MessageBundle } from '../framing/message-bundle.ts';
import { type GrpcStatus, wireStatusOf } from './errors.ts';
import type { Heartbeats } from './heartbeats.ts';
import { IGNORING_READER, type MessageStream, type ServeStream, type StreamReader } from './message-stream.ts';
import type { ServeUnary } from './unary-call.ts';
import { isHeapReserved, senderLabel } from '../../lib/owners.ts';

/** The heap of an open stream: its HTTP/2 stream, its handler and its listeners. */
const STREAM_BYTES = 6 * 1024;

/** Returns the label of a stream's owner. */
type OwnerOf = (stream: MessageStream) => string;

/** Handlers by method path (`/package.Service/Method`). */
export class MethodRegistry {
  readonly unary = new Map<string, ServeUnary>();
  readonly streams = new Map<string, ServeStream>();
}

/** Returns the gRPC path of a method: `/package.Service/Method`. */
export function methodPath(service: { readonly fullName: string }, method: { readonly name: string }): string {
  return `/${service.fullName}/${method.name}`;
}

/** Registers streaming methods, and counts their calls, messages and final statuses for the metrics. */
export class StreamCalls {
  readonly #methods: MethodRegistry;
  readonly #stats: CallStats;
  readonly #heap: HeapAccount;
  readonly #heartbeats: Heartbeats | undefined;
  readonly #ownerOf: OwnerOf | undefined;

  constructor(
    methods: MethodRegistry,
    stats: CallStats,
    heap = new HeapAccount(),
    heartbeats?: Heartbeats,
    ownerOf?: OwnerOf,
  ) {
    this.#ownerOf = ownerOf;
    this.#heartbeats = heartbeats;
    this.#heap = heap;
    this.#methods = methods;
    this.#stats = stats;
  }

  serve(
    service: { readonly fullName: string },
    method: { readonly name: string; readonly requestStream: boolean; readonly responseStream: true },
    serve: ServeStream,
  ): void {
    const path = methodPath(service, method);
    const type: CallType = method.requestStream ? 'bidi_stream' : 'server_stream';
    const methodStats = this.#stats.method(path, type);
    const limited = retaining(
      (stream) => this.#heartbeats?.serve(stream, serve) ?? serve(stream),
      this.#heap,
      this.#ownerOf,
    );
    this.#methods.streams.set(path, (stream) => counted(stream, limited, methodStats, this.#stats));
  }
}

/** Counts each open stream against the heap, and fails a new one with TOO_MANY_REQUESTS if the heap is full. */
export function retaining(
  serve: ServeStream,
  heap: HeapAccount,
  ownerOf: OwnerOf = ({ credentials }) => senderLabel('', credentials),
): ServeStream {
  const { streams } = heap.owners;
  return (stream) => {
    const owner = ownerOf(stream);
    if (isHeapReserved(streams.of(owner), heap) || !heap.tryRetain(STREAM_BYTES)) {
      const detail = `no room for another stream: ${Math.round(heap.retainedBytes)} of the heap's ${heap.limitBytes} bytes are in use, and ${owner} has ${streams.of(owner).count} streams`;
      stream.end(wireStatusOf(new QuorateError('TOO_MANY_REQUESTS', detail)));
      return IGNORING_READER;
    }
    streams.add(owner, 1, STREAM_BYTES);
    const reader = serve(stream);
    return {
      message: (bytes) => reader.message(bytes),
      halfClosed: () => reader.halfClosed(),
      drained: () => reader.drained(),
      closed(failure) {
        heap.dismiss(STREAM_BYTES);
        streams.add(owner, -1, -STREAM_BYTES);
        reader.closed(failure);
      },
    };
  };
}

function counted(stream: MessageStream, serve: ServeStream, method: MethodStats, all: CallStats): StreamReader {
  let code: GrpcStatus['code'] | undefined;
  method.started += 1;
  const reader = serve({
    credentials: stream.credentials,
    requiresLeader: stream.requiresLeader,
    write(message) {
      if (code === undefined) method.sent += message instanceof MessageBundle ? message.size : 1;
      return stream.write(message);
    },
    pause: () => stream.pause(),
    resume: () => stream.resume(),
    reset: () => stream.reset?.(),
    readProgress: () => stream.readProgress?.() ?? 0,
    partialBytes: stream.partialBytes?.bind(stream),
    isDisconnected: stream.isDisconnected?.bind(stream),
    end(failure) {
      if (code !== undefined) return;
      code = failure?.code ?? status.OK;
      if (failure !== undefined)
        all.refused(failure.quorateCode ?? '', failure.quorateDetail ?? '', stream.credentials);
      stream.end(failure);
    },
  });
  return {
    message(bytes) {
      method.received += 1;
      reader.message(bytes);
    },
    halfClosed: () => reader.halfClosed(),
    drained: () => reader.drained(),
    closed(failure) {
      // A disconnect or an expired deadline counts as a cancellation, not as a failure of this member.
      code ??= failure?.code ?? status.CANCELLED;
      method.endStream(code);
      reader.closed(failure);
    },
  };
}
