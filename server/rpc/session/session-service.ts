/** quorate.v1.Session over gRPC: carries frames, and knows nothing of what they say. */
import type { ServerDuplexStream } from '@grpc/grpc-js';
import { SessionDefinition } from '@quorate/proto/quorate/v1/session.js';
import { QuorateError } from '../../lib/quorate-error.js';
import type { CallStats } from '../../stats/call-stats.js';
import type { AuthMember, Credentials } from '../../member/auth/auth-member.js';
import type { Caller } from '../../state/model/caller.js';
import type { GrpcConnections } from '../grpc/connections.js';
import type { Carrier } from '../call/registry.js';
import { passBytes } from '../framing/codec.js';
import { credentialsOf } from '../call/credentials.js';
import type { MessageStream, StreamReader } from '../call/message-stream.js';
import { wireStatusOf } from '../call/errors.js';
import type { SessionSource } from './session-port.js';

export type SessionAuth = Pick<AuthMember, 'callerOf' | 'attend'>;

const PATH = `/${SessionDefinition.fullName}/${SessionDefinition.methods.exchange.name}`;

export function serveSessions(server: Carrier, source: SessionSource, auth: SessionAuth): void {
  const serve = (call: ServerDuplexStream<Buffer, Buffer>): void => {
    const credentials = credentialsOf(call);
    const caller = callerOf(auth, credentials);
    if (typeof caller === 'object') return void call.emit('error', wireStatusOf(caller));
    const sink = {
      write: (frame: Buffer) => call.write(frame),
      pause: () => call.pause(),
      resume: () => call.resume(),
      end: () => call.end(),
    };
    const exchange = source.open(sink, caller, credentials);
    const forget = auth.attend(caller, (error) => {
      exchange.close();
      call.emit('error', wireStatusOf(error));
    });
    call.on('data', (frame: Buffer) => exchange.receive(frame));
    call.on('end', () => exchange.halfClosed());
    call.on('drain', () => exchange.drained());
    // Emitted whenever the stream closes.
    for (const over of ['cancelled', 'error']) {
      call.on(over, () => {
        forget();
        exchange.close();
      });
    }
  };
  server.register(PATH, serve, passBytes, passBytes, 'bidi');
}

/** The same without grpc-js, for streams that are plain. */
export function serveSessionsDirectly(
  calls: Pick<GrpcConnections, 'serveStream'>,
  source: SessionSource,
  auth: SessionAuth,
  measures: CallStats,
): void {
  const open = (stream: MessageStream): StreamReader => {
    const refuse = (error: QuorateError): void => {
      measures.refused(error.code);
      stream.end(wireStatusOf(error));
    };
    const caller = callerOf(auth, stream.credentials);
    if (typeof caller === 'object') {
      refuse(caller);
      return NO_READER;
    }
    const exchange = source.open(stream, caller, stream.credentials);
    const forget = auth.attend(caller, (error) => {
      exchange.close();
      refuse(error);
    });
    return {
      message: (frame) => exchange.receive(frame),
      halfClosed: () => exchange.halfClosed(),
      drained: () => exchange.drained(),
      closed: () => {
        forget();
        exchange.close();
      },
    };
  };
  calls.serveStream(PATH, open, measures.method(PATH, 'bidi_stream'));
}

const nothing = (): void => undefined;
const NO_READER: StreamReader = { message: nothing, halfClosed: nothing, drained: nothing, closed: nothing };

/** What the stream is to be refused with, where nobody can open a session. */
function callerOf(auth: SessionAuth, credentials: Credentials): Caller | QuorateError {
  try {
    return auth.callerOf(credentials);
  } catch (error) {
    if (error instanceof QuorateError) return error;
    throw error;
  }
}
