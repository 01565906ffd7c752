/** Executes individual session requests: validates and converts each one, calls the member, and converts the result. */
import { RangeRequest } from '../../../proto/gen/etcd/kv.ts';
import { type GrantAwaitRequest, GrantAwaitResponse } from '../../../proto/gen/quorate/v1/coordination.ts';
import type { Read, Request } from '../../../proto/gen/quorate/v1/session.ts';
import type { ByteString } from '../../lib/bytes.ts';
import { clampedInteger } from '../../lib/integers.ts';
import { type ErrorCode, QuorateError } from '../../lib/quorate-error.ts';
import type { AcquireReply, GrantMember } from '../../member/grant-member.ts';
import type { LeaseMember } from '../../member/lease-member.ts';
import { type Consistency, LINEARIZABLE, type Member, type RequestOptions, SERIALIZABLE } from '../../member/member.ts';
import {
  type PendingWrite,
  type SessionMember,
  type SessionWrite,
  SETTLED_WHEN_CLOSED,
  type WriteReply,
} from '../../member/session-member.ts';
import { NOBODY } from '../../state/model/caller.ts';
import type { GrantAcquireCommand, Stamp } from '../../state/model/command.ts';
import { isReadOnlyTxn } from '../../state/read-only-txn.ts';
import { acquireToWire, awaitToWire } from '../coordination/grant-response.ts';
import {
  acquireFrom,
  extendFrom,
  releaseOwnedFrom,
  placeFrom,
  proclaimFrom,
  readKeysFrom,
  releaseFrom,
} from '../coordination/grant-request.ts';
import { headerToWire } from '../kv/kv-response.ts';
import { compactFrom, deleteRangeFrom, putFrom, rangeFrom, txnFrom } from '../kv/kv-request.ts';
import { assertFits, type KvLimits } from '../kv/kv-service.ts';
import { withGrantValues } from './grant-values.ts';
import { type Content, rangeContent, small, timeToLiveContent, txnContent, writeContent } from './reply-content.ts';
import type { SizedRequest } from './session-frames.ts';

export interface SessionRequestsDeps {
  readonly member: Pick<Member, 'txn' | 'recoveryRevision'>;
  readonly leases: Pick<LeaseMember, 'keepAlive' | 'timeToLive'>;
  readonly sessions: SessionMember;
  readonly grants: Pick<GrantMember, 'granted' | 'blockingHolder' | 'values' | 'isExpiring' | 'joinsCrowd' | 'keeps'>;
  readonly limits: KvLimits;
}

/** For deduplicating a write: its session ID, and the sequence number up to which stored replies may be dropped. */
export type Writer = Pick<Stamp, 'session' | 'settled'>;

/** A request that takes a sequence number. A kind that this release does not know (undefined) counts as a write. */
type WriteRequest = Exclude<
  Request['request'],
  { $case: 'read' | 'leaseKeepAlive' | 'leaseTimeToLive' | 'grantAwait' }
>;

const SUBSCRIBED = { $case: 'grantAwait', value: GrantAwaitResponse.fromPartial({ subscribed: true }) } as const;
/** No request has an empty ID. Unlike VOID, this stores the reply `released: false`, which a retry receives too. */
const NO_RELEASE = { kind: 'grantRelease', attempt: '', to: '' } as const;
const VOID = { kind: 'void' } as const;
/**
 * The errors that can reject a write before it reaches the Raft log, leaving its session sequence number unused: a
 * member is not known to support the command, permission is denied, an alarm is raised, or a limit is reached.
 */
const NOT_PROPOSED: ReadonlySet<ErrorCode> = new Set([
  'UNIMPLEMENTED',
  'NOT_ENOUGH_STARTED',
  'PERMISSION_DENIED',
  'NO_SPACE',
  'CORRUPT',
  'TOO_MANY_OPS',
  'TOO_MANY_LEASES',
  'TOO_MANY_GRANTS',
]);
const noop = (): void => undefined;

export class SessionRequests {
  readonly #deps: SessionRequestsDeps;

  constructor(deps: SessionRequestsDeps) {
    this.#deps = deps;
  }

  /** The maximum size of one write request. */
  get bytesMax(): number {
    return this.#deps.limits.maxRequestBytes;
  }

  /** Starts any request except a cancel. Never throws: an invalid request rejects the returned promise. */
  start(sized: SizedRequest, writer: Writer, options: RequestOptions): PendingWrite<Content> {
    const { request: operation, sequence } = sized.request;
    switch (operation?.$case) {
      case 'read':
        return reading(sequence, () => this.#read(operation.value, options));
      case 'leaseKeepAlive':
        return reading(sequence, () => this.#keepAlive(operation.value.ID, options));
      case 'leaseTimeToLive':
        return reading(sequence, () => this.#timeToLive(operation.value, options));
      case 'grantAwait':
        return this.#awaiting(sequence, operation.value, options);
      default:
        if (operation?.$case === 'txn' && sequence === 0n)
          return reading(sequence, () => this.#readTxn(operation.value, options));
        return this.#write(operation, sized, writer, options);
    }
  }

  async #read({ range, consistency }: Read, options: RequestOptions): Promise<Content> {
    const query = rangeFrom(range ?? RangeRequest.fromPartial({}));
    return rangeContent(await this.#deps.sessions.read(query, consistencyFrom(consistency), options));
  }

  async #readTxn(request: Parameters<typeof txnFrom>[0], options: RequestOptions): Promise<Content> {
    const { member, limits } = this.#deps;
    const command = txnFrom(request, limits.maxTxnOps, member.recoveryRevision);
    if (!isReadOnlyTxn(command))
      throw new QuorateError('INVALID_SEQUENCE', 'a transaction that writes needs a sequence number');
    return txnContent(await member.txn(command, options));
  }

  async #keepAlive(leaseId: bigint, options: RequestOptions): Promise<Content> {
    const { header, id, ttl } = await this.#deps.leases.keepAlive(leaseId, options);
    return small({ $case: 'leaseKeepAlive', value: { header: headerToWire(header), ID: id, TTL: ttl } });
  }

  async #timeToLive(request: { readonly ID: bigint; readonly keys: boolean }, options: RequestOptions) {
    return timeToLiveContent(await this.#deps.leases.timeToLive({ id: request.ID, keys: request.keys }, options));
  }

  #awaiting(sequence: bigint, request: GrantAwaitRequest, options: RequestOptions): PendingWrite<Content> {
    if (request.subscribe === true)
      return reading(sequence, async () => small(SUBSCRIBED, { ...placeFrom(request), keys: readKeysFrom(request) }));
    const aborter = new AbortController();
    const { answer } = reading(sequence, async () => {
      const granted = await this.#deps.grants.granted(placeFrom(request), { ...options, signal: aborter.signal });
      return small({ $case: 'grantAwait', value: awaitToWire(granted) });
    });
    return { answer, abandon: () => aborter.abort(new QuorateError('CANCELED')) };
  }

  #write(operation: WriteRequest, sized: SizedRequest, writer: Writer, options: RequestOptions): PendingWrite<Content> {
    const { sequence } = sized.request;
    // No object spread here or below: in V8 it costs more than all the other work for a request.
    const stamp = { session: writer.session, sequence: Number(sequence), settled: writer.settled };
    if (stamp.sequence < 1 || !Number.isSafeInteger(stamp.sequence)) {
      return refused(new QuorateError('INVALID_SEQUENCE', `a write cannot have sequence number ${sequence}`));
    }
    let command: SessionWrite;
    let keys: readonly ByteString[] | undefined;
    try {
      if (operation?.$case === 'grantAcquire') keys = readKeysFrom(operation.value);
      command = this.#commandOf(operation);
      assertFits({ requestBytes: sized.bytes }, this.#deps.limits);
    } catch (error) {
      return error instanceof QuorateError ? this.#consumeSequence(error, stamp, options) : refused(error);
    }
    const physical = operation?.$case === 'compact' && operation.value.physical;
    const { answer, abandon } = this.#deps.sessions.write({ command, stamp, physical }, options);
    const failed = (error: unknown): Content | Promise<Content> => {
      // Closing a session discards all its stored replies, including the reply to the close. So for a close,
      // SEQUENCE_SETTLED (the reply was discarded) means success.
      const isClose = stamp.settled === SETTLED_WHEN_CLOSED && command.kind === 'void';
      if (isClose && error instanceof QuorateError && error.code === 'SEQUENCE_SETTLED') return writeContent(VOID);
      if (!(error instanceof QuorateError) || !NOT_PROPOSED.has(error.code)) throw error;
      // The client skips the unused sequence number by acknowledging it.
      if (error.code === 'PERMISSION_DENIED' && !this.#deps.sessions.needsNoOp(stamp)) throw error;
      return this.#consumeSequence(error, stamp, options).answer;
    };
    const toContent = (written: WriteReply): Content => {
      // This write is a retry, and its first attempt was rejected: a no-op (`void`) took its sequence number in the
      // log. So the write was not applied and never will be.
      if (written.kind === 'void' && command.kind !== 'void') {
        throw new QuorateError('SEQUENCE_SETTLED', 'the write was refused when it was sent before');
      }
      if (written.kind !== 'grantAcquire' || command.kind !== 'grantAcquire' || keys === undefined)
        return writeContent(written);
      const subscribes = operation?.$case === 'grantAcquire' && operation.value.subscribe === true;
      return this.#acquireContent(written.answer, command, { subscribes, keys }, options);
    };
    return { answer: answer.then(toContent, failed), abandon };
  }

  /** Returns the reply to an acquire request: with its values if it got the lock, else with the holder that blocks it. */
  #acquireContent(
    answer: AcquireReply,
    { attempt, names }: GrantAcquireCommand,
    { subscribes, keys }: { readonly subscribes: boolean; readonly keys: readonly ByteString[] },
    options: RequestOptions,
  ): Content {
    const value = acquireToWire(answer);
    if (answer.token > 0) {
      return withGrantValues(this.#deps.grants, { attempt, keys }, options.caller ?? NOBODY, (values) => {
        value.values = values;
        return { $case: 'grantAcquire', value };
      });
    }
    value.holder = this.#deps.grants.blockingHolder(attempt, options);
    if (!subscribes || answer.place === 0) return small({ $case: 'grantAcquire', value });
    value.subscribed = true;
    if (this.#deps.grants.joinsCrowd(attempt)) value.crowded = true;
    return small(
      { $case: 'grantAcquire', value },
      { attempt, name: names[0] ?? '', change: answer.change, until: 'granted', keys },
    );
  }

  /**
   * Proposes a no-op in place of a rejected write. A session's writes must have consecutive sequence numbers, so all
   * later writes would otherwise fail and be resent. If a write with this number was already applied, the client gets
   * its stored result instead of `refusal`.
   */
  #consumeSequence(refusal: QuorateError, stamp: Stamp, options: RequestOptions): PendingWrite<Content> {
    const { answer, abandon } = this.#deps.sessions.write({ command: VOID, stamp }, options);
    const outcome = answer.then(
      (written: WriteReply) => {
        if (written.kind === 'void') throw refusal;
        return writeContent(written);
      },
      () => {
        throw refusal;
      },
    );
    return { answer: outcome, abandon };
  }

  #commandOf(operation: WriteRequest): SessionWrite {
    switch (operation?.$case) {
      case 'put':
        return putFrom(operation.value);
      case 'deleteRange':
        return deleteRangeFrom(operation.value);
      case 'txn':
        return txnFrom(operation.value, this.#deps.limits.maxTxnOps, this.#deps.member.recoveryRevision);
      case 'compact':
        return compactFrom(operation.value);
      case 'leaseGrant':
        return this.#deps.sessions.grantCommand({
          id: operation.value.ID,
          ttl: operation.value.TTL,
          outageGraceMs: operation.value.outageGraceMs,
        });
      case 'leaseRevoke': {
        const { ID: id, forced, lost, blocked, canceled } = operation.value;
        const command = { kind: 'leaseRevoke', id, ...(forced && { isForced: true as const }) } as const;
        if (lost) return { ...command, isLost: true, ...(blocked && { wasBlocked: true }) };
        return canceled ? { ...command, isCanceled: true } : command;
      }
      case 'grantAcquire':
        return acquireFrom(operation.value);
      case 'grantRelease':
        if ((operation.value.ifSurplus || operation.value.timedOut) && this.#deps.grants.keeps(operation.value))
          return NO_RELEASE;
        if (operation.value.ifSurplus && this.#deps.grants.isExpiring(operation.value.attempt))
          return releaseFrom({ ...operation.value, unlessExtended: true });
        return releaseFrom(operation.value);
      case 'grantExtend':
        return extendFrom(operation.value);
      case 'grantReleaseOwned':
        return releaseOwnedFrom(operation.value);
      case 'grantProclaim':
        return proclaimFrom(operation.value);
      case 'void':
      case 'keepSession':
        return VOID;
      case 'cancel':
      case undefined:
        throw new QuorateError('UNIMPLEMENTED', 'this member does not support this kind of request');
    }
  }
}

function reading(sequence: bigint, read: () => Promise<Content>): PendingWrite<Content> {
  if (sequence === 0n) return { answer: read(), abandon: noop };
  return refused(new QuorateError('INVALID_SEQUENCE', `a read must have sequence number 0, not ${sequence}`));
}

function refused(error: unknown): PendingWrite<Content> {
  return { answer: Promise.reject(error), abandon: noop };
}

function consistencyFrom(consistency: Read['consistency']): Consistency {
  switch (consistency?.$case) {
    case undefined:
    case 'linearizable':
      return LINEARIZABLE;
    case 'serializable':
      return SERIALIZABLE;
    case 'session':
      return { kind: 'session', seenRevision: clampedInteger(consistency.value.seenRevision) };
    case 'maxStalenessMs':
      return { kind: 'maxStaleness', ms: clampedInteger(consistency.value) };
  }
}
