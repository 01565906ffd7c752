/** Counts the calls that are streams: how many there are, and how they ended. Unary calls are counted where they are answered. */
import { type Metadata, type ServerDuplexStream, type ServerWritableStream, status } from '@grpc/grpc-js';
import type { MethodStats, CallStats, CallType } from '../../stats/call-stats.js';
import type { Carrier } from './registry.js';
import { codeTrailer } from './errors.js';
import { MessageBundle } from '../framing/message-bundle.js';

type Register = Carrier['register'];
type StreamCall = ServerDuplexStream<unknown, unknown> | ServerWritableStream<unknown, unknown>;

const STREAM_TYPES: Readonly<Record<string, CallType>> = {
  clientStream: 'client_stream',
  serverStream: 'server_stream',
  bidi: 'bidi_stream',
};

/** `carrier`, with every stream counted that is registered through it. */
export function measuredCarrier(carrier: Carrier, measures: CallStats): Carrier {
  const register = (...[path, handler, serialize, deserialize, type]: Parameters<Register>): boolean => {
    const streamType = STREAM_TYPES[type];
    if (streamType === undefined) return carrier.register(path, handler, serialize, deserialize, type);
    const measure = measures.method(path, streamType);
    const serve = handler as unknown as (call: StreamCall) => void;
    const measured = (call: StreamCall): void => {
      measureCall(call, measure, measures);
      serve(call);
    };
    const sent: typeof serialize = (message: unknown) => {
      measure.sent += message instanceof MessageBundle ? message.size : 1;
      return serialize(message);
    };
    const received: typeof deserialize = (bytes) => {
      measure.received += 1;
      return deserialize(bytes);
    };
    return carrier.register(path, measured as unknown as typeof handler, sent, received, type);
  };
  return { register: register as Register };
}

function measureCall(call: StreamCall, measure: MethodStats, measures: CallStats): void {
  measure.started += 1;
  let code: number | undefined;
  call.on('error', (error: { readonly code?: unknown; readonly metadata?: Metadata }) => {
    if (code !== undefined) return;
    code = typeof error.code === 'number' ? error.code : status.UNKNOWN;
    measures.refused(String(error.metadata?.get(codeTrailer)[0] ?? ''));
  });
  // Emitted whenever the stream closes. Whoever hangs up has cancelled: that is no failure of this member.
  call.once('cancelled', () => measure.endStream(code ?? (call.writableEnded ? status.OK : status.CANCELLED)));
}
