/** The table of gRPC methods that a server offers. Services register each method here once; transports look it up. */
import type { MethodStats, CallStats, CallType } from '../../stats/call-stats.js';
import { status } from '@grpc/grpc-js';
import { MessageBundle } from '../framing/message-bundle.js';
import type { GrpcStatus } from './errors.js';
import type { MessageStream, ServeStream, StreamReader } from './message-stream.js';
import type { ServeUnary } from './unary-call.js';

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

  constructor(methods: MethodRegistry, stats: CallStats) {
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
    this.#methods.streams.set(path, (stream) => counted(stream, serve, methodStats, this.#stats));
  }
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
    end(failure) {
      if (code !== undefined) return;
      code = failure?.code ?? status.OK;
      if (failure !== undefined) all.refused(failure.quorateCode ?? '');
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
