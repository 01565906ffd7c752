/** The gRPC service quorate.v1.Session. It passes each stream's messages undecoded to and from a SessionExchange. */
import { SessionDefinition } from '../../../proto/gen/quorate/v1/session.ts';
import { QuorateError } from '../../lib/quorate-error.ts';
import type { AuthMember } from '../../member/auth/auth-member.ts';
import { type Caller, NOBODY } from '../../state/model/caller.ts';
import type { Origin } from '../../stats/call-stats.ts';
import { HERE } from '../call/credentials.ts';
import { wireStatusOf } from '../call/errors.ts';
import { IGNORING_READER } from '../call/message-stream.ts';
import type { StreamCalls } from '../call/registry.ts';
import { requestStats } from './request-stats.ts';
import { Exchange, type ExchangeDeps } from './session-exchange.ts';
import type { SessionExchange, SessionSink, SessionSource } from './session-port.ts';
import { SessionRequests, type SessionRequestsDeps } from './session-requests.ts';

/** Creates the Exchange of each client's session stream. All share the request limits and metrics. */
export class MemberSessions implements SessionSource {
  readonly #deps: ExchangeDeps;

  constructor(deps: Omit<ExchangeDeps, 'requests' | 'statsOf'> & SessionRequestsDeps) {
    this.#deps = { ...deps, requests: new SessionRequests(deps), statsOf: requestStats(deps.stats) };
  }

  open(sink: SessionSink, caller = NOBODY, origin: Origin = { address: () => HERE }): SessionExchange {
    return new Exchange(sink, this.#deps, caller, origin);
  }
}

export function serveSessions(
  streams: StreamCalls,
  source: SessionSource,
  auth: Pick<AuthMember, 'allow' | 'callerOf' | 'onCallerRevoked'>,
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
    const end = (error: unknown): void => {
      exchange.close();
      stream.end(wireStatusOf(error));
    };
    const unsubscribe = auth.onCallerRevoked(caller, end, stream.credentials.token);
    // Streams that never log in must not use up the member's heartbeats.
    if (stream.credentials.wantsHeartbeats === true) auth.allow({ kind: 'anyUser' }, { caller }).catch(end);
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
