/** Creates the handler (Exchange) of each client's session stream. All share the request limits and metrics. */
import type { CallStats, Origin } from '../../stats/call-stats.js';
import type { GrantMember } from '../../member/grant-member.js';
import type { LeaseMember } from '../../member/lease-member.js';
import type { Member } from '../../member/member.js';
import { NOBODY } from '../../state/model/caller.js';
import type { KvLimits } from '../kv/kv-service.js';
import { HERE } from '../call/credentials.js';
import { Exchange, type ExchangeParts } from './session-exchange.js';
import type { SessionExchange, SessionSink, SessionSource } from './session-port.js';
import { SessionRequestStats } from './request-stats.js';
import { SessionRequests } from './session-requests.js';

export interface SessionSourceParts extends Omit<ExchangeParts, 'requests' | 'member' | 'stats'> {
  readonly member: Member;
  readonly leases: LeaseMember;
  readonly grants: GrantMember;
  readonly limits: KvLimits;
  readonly stats: CallStats;
}

const LOCAL: Origin = { address: () => HERE };

export class MemberSessions implements SessionSource {
  readonly #parts: ExchangeParts;

  constructor(parts: SessionSourceParts) {
    this.#parts = { ...parts, requests: new SessionRequests(parts), stats: new SessionRequestStats(parts.stats) };
  }

  open(sink: SessionSink, caller = NOBODY, origin = LOCAL): SessionExchange {
    return new Exchange(sink, this.#parts, caller, origin);
  }
}
