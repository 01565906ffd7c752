/** Encodes the requests for grants (locks, permits and leadership) and decodes their responses. */
import {
  GrantAcquireRequest,
  GrantAcquireResponse,
  GrantAwaitRequest,
  GrantAwaitResponse,
  GrantEvent,
  GrantExtendRequest,
  GrantMode,
  GrantNotice,
  GrantProclaimRequest,
  GrantReleaseOwnedRequest,
  GrantReleaseRequest,
  GrantReleaseResponse,
} from '../../proto/gen/quorate/v1/coordination.ts';
import { type LeaseId, leaseIdNumber, type Revision } from '../core/ids.ts';
import { decoded, encoded, readResponse } from './generated-message.ts';
import type { KeyValue } from './key-value.ts';
import { readPut, readRange } from './kv-responses.ts';
import type { Request } from './request.ts';
import { ResponseReader } from './response-reader.ts';

const MODES = { exclusive: GrantMode.EXCLUSIVE, shared: GrantMode.SHARED } as const;

/** The events of a lock request: a request gets its lock, another request waits for that lock, or the request is gone. */
export type AwaitedEvent = 'granted' | 'wanted' | 'lost';

/** The end of a subscription. Without `state` and `isLost`, the member could not keep the subscription. */
export interface Notice {
  readonly attempt: string;
  readonly until: AwaitedEvent;
  readonly state: AwaitResponse | undefined;
  readonly isLost: boolean;
}

/** Resolves with undefined if the stream ends first, which ends its subscriptions. */
export type PendingNotice = Promise<Notice | undefined>;

/** The fields of a GrantAcquireRequest. `names` already include the client's namespace prefix. */
export interface AcquireFields {
  readonly attempt: string;
  readonly names: readonly Buffer[];
  /** Undefined only for a request for an expiring lock that does not wait. */
  readonly lease: LeaseId | undefined;
  readonly mode: 'exclusive' | 'shared';
  readonly weight: number;
  readonly capacity: number;
  readonly priority: number;
  readonly lockDelayMs: number;
  /** How many consecutive fencing tokens to reserve, so that the client can reuse a lock without releasing it. */
  readonly tokens: number;
  readonly metadata: Buffer;
  readonly value: Buffer;
  readonly mayWait: boolean;
  /** Evicts the holders of an exclusive lock, and goes ahead of its waiters. */
  readonly steal?: boolean | undefined;
  readonly expiry?: { readonly owner: string; readonly durationMs: number } | undefined;
  /** The keys whose entries the member sends with the grant, including the namespace. */
  readonly read?: Buffer[] | undefined;
}

export interface AcquireResponse {
  /** The request's arrival number, from a cluster-wide counter, or 0 if the lock was busy and `mayWait` was false. */
  readonly place: number;
  /** The fencing token, or 0 if the request was not granted yet. */
  readonly token: number;
  readonly slots: readonly number[];
  readonly change: number;
  /** The acquire request ID of the last holder that blocked this request. Empty if none, or without read permission. */
  readonly holder: string;
  /** The existing keys of `read`. Undefined if the member has not read them. */
  readonly entries?: readonly KeyValue[] | undefined;
  /** Set if the member has subscribed the stream. */
  readonly notice?: PendingNotice | undefined;
  /** Whether the request waits in a long queue. */
  readonly crowded?: boolean | undefined;
}

/** Requests a lock. `subscribe` is called if the request waits and the member will send a notice of its grant. */
export function grantAcquire(fields: AcquireFields, subscribe?: () => PendingNotice): Request<AcquireResponse> {
  // The fields are listed one by one, because object spread would dominate the CPU cost of acquiring a lock.
  const message: GrantAcquireRequest = {
    attempt: fields.attempt,
    names: [...fields.names],
    owner: fields.expiry?.owner ?? '',
    lease: fields.lease === undefined ? 0n : leaseIdNumber(fields.lease),
    mode: modeOf(fields),
    durationMs: fields.expiry?.durationMs,
    weight: fields.weight,
    capacity: fields.capacity,
    priority: fields.priority,
    lockDelayMs: fields.lockDelayMs,
    metadata: fields.metadata,
    value: fields.value,
    noWait: !fields.mayWait,
    tokens: fields.tokens,
    read: fields.read ?? [],
    subscribe: subscribe && true,
  };
  return {
    kind: 'grantAcquire',
    isWrite: true,
    body: encoded(GrantAcquireRequest, message),
    decode(reader) {
      const { place, token, slots, change, holder, subscribed, values, crowded } = readResponse(
        GrantAcquireResponse,
        reader,
      );
      const notice = subscribed === true ? subscribe?.() : undefined;
      const entries = values && readEntries(values, reader);
      return {
        place: Number(place),
        token: Number(token),
        slots,
        change: Number(change),
        holder,
        notice,
        entries,
        crowded,
      };
    },
  };
}

function modeOf({ steal, expiry, mode }: AcquireFields): GrantMode {
  if (steal === true) return GrantMode.STEAL;
  return expiry === undefined ? MODES[mode] : GrantMode.EXPIRING;
}

export interface AwaitResponse extends Omit<AcquireResponse, 'place'> {
  /** True if this client holds the lock and another acquire request is waiting for it. */
  readonly isWanted: boolean;
  /** True if the request does not have the holder's token, because the cluster has lost data. */
  readonly isRolledBack?: boolean | undefined;
}

export interface AwaitFields extends Pick<AcquireFields, 'read'> {
  readonly attempt: string;
  /** One of the request's locks. */
  readonly name: Buffer;
  /** The `change` of the last response about the request. */
  readonly change: number;
  /** The fencing token, if the client holds the lock. */
  readonly token?: number;
  readonly until: AwaitedEvent;
}

/**
 * Waits for an event of an acquire request. `subscribe` is called if the member will send a notice of it. Otherwise the
 * request is a long poll, and on timeout its response holds the acquire request's current state.
 */
export function grantAwait(
  { attempt, name, change, token, until, read = [] }: AwaitFields,
  subscribe?: () => PendingNotice,
): Request<AwaitResponse> {
  const message = {
    attempt,
    name,
    change: BigInt(change),
    token: token === undefined ? undefined : BigInt(token),
    untilLost: until === 'lost',
    untilWanted: until === 'wanted',
    subscribe: subscribe && true,
    read: subscribe === undefined ? [] : read,
  };
  return {
    kind: 'grantAwait',
    isLowPriority: until === 'lost',
    isWrite: false,
    body: encoded(GrantAwaitRequest, message),
    decode(reader) {
      const response = readResponse(GrantAwaitResponse, reader);
      return stateOf(response, response.subscribed === true ? subscribe?.() : undefined);
    },
  };
}

/** Decodes a notice, and records its revision in the reader. Throws MalformedMessage. */
export function readNotice(reader: ResponseReader): Notice {
  const { attempt, event, state, lost } = decoded(GrantNotice, reader.buffer.subarray(reader.at, reader.end));
  reader.revision = Number(state?.header?.revision ?? 0n) as Revision;
  const until = event === GrantEvent.GRANTED ? 'granted' : event === GrantEvent.WANTED ? 'wanted' : 'lost';
  const entries = state?.values && readEntries(state.values, reader);
  return { attempt, until, state: state && { ...stateOf(state), entries }, isLost: lost };
}

/** Decodes the values of a grant. Records their revision in the reader, because it can be later than the grant's. */
function readEntries(values: Uint8Array, reader: ResponseReader): readonly KeyValue[] {
  const { entries, revision } = readRange(new ResponseReader(Buffer.from(values), reader.namespaceLength));
  reader.revision = revision;
  return entries;
}

function stateOf(
  { token, slots, change, wanted, rolledBack, holder }: GrantAwaitResponse,
  notice?: PendingNotice,
): AwaitResponse {
  return {
    token: Number(token),
    slots,
    change: Number(change),
    isWanted: wanted,
    isRolledBack: rolledBack,
    holder,
    notice,
  };
}

/** The fields of a release that only waiters set. `ifSurplus` and `timedOut` are for a long queue. */
export interface ReleaseFlags {
  readonly ifSurplus?: true;
  readonly timedOut?: boolean;
  readonly canceled?: true;
  /** Spares an expiring lock that its owner has extended. Set it whenever the application has not received the lock. */
  readonly unlessExtended?: true;
}

/** Releases the acquire request `attempt`, granted or waiting. The result is false if the cluster no longer had it. */
export function grantRelease(
  attempt: string,
  to = '',
  flags?: ReleaseFlags | { readonly lost: true },
): Request<boolean> {
  return {
    kind: 'grantRelease',
    isWrite: true,
    body: encoded(GrantReleaseRequest, { attempt, to, ...flags }),
    decode: (reader) => readResponse(GrantReleaseResponse, reader).released,
  };
}

/**
 * Restarts the duration of an expiring lock. The result is the holder's token, or 0 if `owner` does not hold the lock.
 * With `token`, the request applies only to that grant, and does not shorten it. Only an extension without `token`
 * protects the lock from a release with `unlessExtended`.
 */
export function grantExtend(name: Buffer, owner: string, durationMs: number, token?: number): Request<number> {
  return {
    kind: 'grantAcquire',
    variant: 'grantExtend',
    isWrite: true,
    body: encoded(GrantExtendRequest, { name, owner, durationMs, token: token === undefined ? token : BigInt(token) }),
    decode: (reader) => Number(readResponse(GrantAcquireResponse, reader).token),
  };
}

/** Releases an expiring lock. The result is false if `owner` does not hold it. */
export function grantReleaseOwned(name: Buffer, owner: string): Request<boolean> {
  return {
    kind: 'grantRelease',
    variant: 'grantReleaseOwned',
    isWrite: true,
    body: encoded(GrantReleaseOwnedRequest, { name, owner }),
    decode: (reader) => readResponse(GrantReleaseResponse, reader).released,
  };
}

export function grantProclaim(attempt: string, token: number, value: Buffer): Request<{ readonly revision: Revision }> {
  return {
    kind: 'grantProclaim',
    isWrite: true,
    body: encoded(GrantProclaimRequest, { attempt, token: BigInt(token), value }),
    decode: readPut,
  };
}
