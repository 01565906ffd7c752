/**
 * Serves client sessions, which make writes exactly-once: a retried write gets the response of its first execution. The
 * error guarantees of member.ts apply.
 */
import { assert } from '../../common/assert.ts';
import { QuorateError } from '../lib/quorate-error.ts';
import type { RequestMemory } from '../lib/request-memory.ts';
import { NOBODY } from '../state/model/caller.ts';
import type { LeaseGrantCommand, RangeQuery, Stamp } from '../state/model/command.ts';
import type { SessionWrite } from '../state/model/command-kinds.ts';
import { type Applied, isSessionOutcome, type SessionInfo } from '../state/model/result.ts';
import {
  CLIENT_NAME_LENGTH_MAX,
  SETTLED_WHEN_CLOSED,
  WINDOW_BYTES,
  WINDOW_REPLIES,
} from '../state/session/session-limits.ts';
import { map } from './replies.ts';
import type { PendingWrite } from './delayed-writes.ts';
import type { AcquireReply } from './grant-member.ts';
import type { KvMember } from './kv-member.ts';
import { type LeaseGrantReply, type LeaseGrantRequest, type NodeLeaseMember, seconds } from './lease-member.ts';
import {
  type Consistency,
  type DeleteRangeReply,
  type Header,
  LINEARIZABLE,
  type PutReply,
  type RangeReply,
  type RequestOptions,
  type TxnReply,
} from './member.ts';
import { outcomeToError, type Maybe, type MemberDeps, Requests, unwrapResult } from './requests.ts';
import type { ClockReading } from '../node/quorum-clock.ts';
import type { Leadership } from '../node/status-notifier.ts';
import { outageGraceOf } from '../lib/outage-grace.ts';

export { SETTLED_WHEN_CLOSED };
export type { PendingWrite };
export type { ClockReading } from '../node/quorum-clock.ts';
export type { Leadership } from '../node/status-notifier.ts';
export type { SessionWrite } from '../state/model/command-kinds.ts';

/** The stored result of a session write. A client that reuses a sequence number gets the earlier write's result. */
export type WriteReply =
  | { readonly kind: 'put'; readonly answer: PutReply }
  | { readonly kind: 'deleteRange'; readonly answer: DeleteRangeReply }
  | { readonly kind: 'txn'; readonly answer: TxnReply }
  | { readonly kind: 'compact'; readonly header: Header }
  | { readonly kind: 'leaseGrant'; readonly answer: LeaseGrantReply }
  | { readonly kind: 'leaseRevoke'; readonly header: Header }
  | { readonly kind: 'grantAcquire'; readonly answer: AcquireReply }
  | { readonly kind: 'grantRelease'; readonly header: Header; readonly released: boolean }
  | { readonly kind: 'grantProclaim'; readonly header: Header }
  | { readonly kind: 'void' };

export interface SessionWriteRequest {
  readonly command: SessionWrite;
  readonly stamp: Stamp;
  /** For a compaction: respond only after the old revisions are deleted from this member's disk. */
  readonly physical?: boolean;
}

export interface SessionMemberDeps extends MemberDeps {
  readonly kv: KvMember;
  readonly leases: NodeLeaseMember;
  /** How long a session registered through this member survives without a write. Default: 5 minutes. */
  readonly sessionTtlMs?: number | undefined;
}

const SESSION_TTL_MS = 5 * 60_000;

/** The public members of NodeSessionMember, so that tests can substitute a fake. */
export type SessionMember = Pick<NodeSessionMember, keyof NodeSessionMember>;

export class NodeSessionMember {
  readonly #deps: SessionMemberDeps;
  readonly #requests: Requests;
  /** The number of open streams by session. A client that reconnects can briefly have two. */
  readonly #streams = new Map<number, number>();
  /** Limits on the stored replies that a session's client has not yet acknowledged. */
  readonly window = { replies: WINDOW_REPLIES, bytes: WINDOW_BYTES };

  constructor(deps: SessionMemberDeps) {
    this.#deps = deps;
    this.#requests = new Requests(deps);
  }

  /** Returns the time that replies carry, for rate limiters, job delays and schedules. */
  time(): ClockReading {
    return this.#deps.node.quorumClock.read();
  }

  /** Registers a session through the log. Rejects with INVALID_SESSION or TOO_MANY_SESSIONS. */
  async register(clientName: string, options?: RequestOptions): Promise<SessionInfo> {
    const nameBytes = Buffer.byteLength(clientName);
    if (nameBytes > CLIENT_NAME_LENGTH_MAX) {
      throw new QuorateError('INVALID_SESSION', `a name of ${nameBytes} bytes, at most ${CLIENT_NAME_LENGTH_MAX}`);
    }
    const ttlMs = this.#deps.sessionTtlMs ?? SESSION_TTL_MS;
    return this.#requests.propose({ kind: 'sessionOpen', clientName, ttlMs }, options, (applied) => {
      const { id } = unwrapResult(applied, 'sessionOpen');
      const session = this.#deps.node.machine.sessions.get(id);
      assert(session !== undefined, 'a session that was just opened does not exist', { id });
      return session;
    });
  }

  /** Finds a session with a linearizable read. Resolves with undefined if the caller has no such open session. */
  find(id: number, options?: RequestOptions): Promise<SessionInfo | undefined> {
    return this.#requests.read({ kind: 'anyUser' }, LINEARIZABLE, options, () => {
      const { machine } = this.#deps.node;
      const session = machine.ownsSession(options?.caller ?? NOBODY, id) ? machine.sessions.get(id) : undefined;
      return session?.settled === SETTLED_WHEN_CLOSED ? undefined : session;
    });
  }

  /** Records that the client of a session is connected to this member. Call the result once when its stream ends. */
  connect(id: number): () => void {
    const count = (change: number): void => {
      const streams = (this.#streams.get(id) ?? 0) + change;
      if (streams === 0) this.#streams.delete(id);
      else this.#streams.set(id, streams);
    };
    count(1);
    return () => count(-1);
  }

  isConnected(id: number): boolean {
    return this.#streams.has(id);
  }

  /** Proposes a session write. `options.signal` is ignored; cancel with `abandon` on the result. */
  write({ command, stamp, physical = false }: SessionWriteRequest, options?: RequestOptions): PendingWrite<WriteReply> {
    this.#deps.kv.countRequest(command);
    const removed = physical && command.kind === 'compact' ? command.revision : undefined;
    return this.#requests.submit({ command, stamp, options }, (applied) => {
      const answer = this.#answer(applied, options?.memory);
      return removed === undefined ? answer : this.#deps.node.compacted(removed).then(() => answer);
    });
  }

  /**
   * Whether a write that lacks permission needs a no-op in the log. A retry of an applied write gets its stored reply that
   * way. And a client that writes sends no keepalives, so an occasional no-op must keep its session from expiring.
   */
  needsNoOp({ session: id, sequence }: Stamp): boolean {
    const { sessions } = this.#deps.node.machine;
    const session = sessions.get(id);
    if (session === undefined) return false;
    return sequence <= session.applied || sessions.timeMs - session.contactMs >= session.ttlMs / 4;
  }

  /** Builds a lease grant command, with a random id for 0n and at least the minimum TTL. Throws LEASE_TTL_TOO_LARGE. */
  grantCommand(request: LeaseGrantRequest): LeaseGrantCommand {
    return this.#deps.leases.grantCommand(request);
  }

  read(query: RangeQuery, consistency: Consistency, options?: RequestOptions): Promise<RangeReply> {
    return this.#deps.kv.read(query, consistency, options);
  }

  get clusterId(): bigint {
    return this.#deps.clusterId;
  }

  get memberId(): bigint {
    return this.#deps.node.id;
  }

  /** The revision of this member's local state. */
  get revision(): number {
    return this.#deps.node.machine.revision;
  }

  get leadership(): Leadership {
    const { leader, core, machine } = this.#deps.node;
    return { leader, term: core.term, members: machine.members() };
  }

  /** Subscribes to leadership changes. Returns a function that unsubscribes. */
  onLeadershipChange(listener: (leadership: Leadership) => void): () => void {
    return this.#deps.node.onLeadershipChange(listener);
  }

  #answer(applied: Applied, memory: RequestMemory | undefined): Maybe<WriteReply> {
    const { outcome, revision } = applied;
    if (!outcome.ok) throw outcomeToError(outcome);
    assert(isSessionOutcome(outcome), 'a session write has the result of a non-session command');
    const { result } = outcome;
    const { replies } = this.#deps.kv;
    switch (result.kind) {
      case 'put':
        return { kind: result.kind, answer: replies.put(applied, memory) };
      case 'deleteRange':
        return { kind: result.kind, answer: replies.deleteRange(applied, memory) };
      case 'txn':
        return map(replies.txn(applied, memory), (answer) => ({ kind: result.kind, answer }));
      case 'leaseGrant': {
        const { id, ttlMs } = result;
        return {
          kind: result.kind,
          answer: { header: this.#requests.header(revision), id, ttl: seconds(ttlMs), ...outageGraceOf(result) },
        };
      }
      case 'compact':
      case 'leaseRevoke':
      case 'grantProclaim':
        return { kind: result.kind, header: this.#requests.header(revision) };
      case 'grantAcquire': {
        const { kind, place, token, slots, change } = result;
        return { kind, answer: { header: this.#requests.header(revision), place, token, slots, change } };
      }
      case 'grantRelease':
        return { kind: result.kind, header: this.#requests.header(revision), released: result.released };
      case 'void':
        return { kind: result.kind };
    }
  }
}
