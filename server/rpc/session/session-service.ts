/** The gRPC service quorate.v1.Session. It passes each stream's messages undecoded to and from a SessionExchange. */
import { SessionDefinition } from '@quorate/proto/quorate/v1/session.js';
import { QuorateError } from '../../lib/quorate-error.js';
import type { AuthMember } from '../../member/auth/auth-member.js';
import type { Caller } from '../../state/model/caller.js';
import { wireStatusOf } from '../call/errors.js';
import { IGNORING_READER } from '../call/message-stream.js';
import type { StreamCalls } from '../call/registry.js';
import type { SessionSource } from './session-port.js';

export function serveSessions(
  streams: StreamCalls,
  source: SessionSource,
  auth: Pick<AuthMember, 'callerOf' | 'onCallerRevoked'>,
): void {
  streams.serve(SessionDefinition, SessionDefinition.methods.exchange, (stream) => {
    let caller: Caller;
    try {
      caller = auth.callerOf(stream.credentials);
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      stream.end(wireStatusOf(error));
      return IGNORING_READER;
    }
    const exchange = source.open(stream, caller, stream.credentials);
    const unsubscribe = auth.onCallerRevoked(caller, (error) => {
      exchange.close();
      stream.end(wireStatusOf(error));
    });
    return {
      message: (frame) => exchange.receive(frame),
      halfClosed: () => exchange.halfClosed(),
      drained: () => exchange.drained(),
      closed: () => {
        unsubscribe();
        exchange.close();
      },
    };
  });
}
