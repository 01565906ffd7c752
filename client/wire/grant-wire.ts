/** Encodes the requests for grants (locks, permits and leadership) and decodes their responses. */
import {
  GrantAcquireRequest,
  GrantAcquireResponse,
  GrantAwaitRequest,
  GrantAwaitResponse,
  GrantMode,
  GrantProclaimRequest,
  GrantReleaseRequest,
  GrantReleaseResponse,
} from '@quorate/proto/quorate/v1/coordination.js';
import { type LeaseId, leaseIdNumber, type Revision } from '../core/ids.js';
import { encoded, readResponse } from './generated-message.js';
import { readPut } from './kv-responses.js';
import type { Request } from './request.js';

/** The fields of a GrantAcquireRequest. `names` already include the client's namespace prefix. */
export interface AcquireFields {
  readonly attempt: string;
  readonly names: readonly Buffer[];
  readonly lease: LeaseId;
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
}

export function grantAcquire(fields: AcquireFields): Request<AcquireResponse> {
  // The fields are listed one by one, because object spread would dominate the CPU cost of acquiring a lock.
  const message: GrantAcquireRequest = {
    attempt: fields.attempt,
    names: [...fields.names],
    owner: '',
    lease: leaseIdNumber(fields.lease),
    mode: fields.mode === 'shared' ? GrantMode.SHARED : GrantMode.EXCLUSIVE,
    weight: fields.weight,
    capacity: fields.capacity,
    priority: fields.priority,
    lockDelayMs: fields.lockDelayMs,
    metadata: fields.metadata,
    value: fields.value,
    noWait: !fields.mayWait,
    tokens: fields.tokens,
  };
  return {
    kind: 'grantAcquire',
    isWrite: true,
    body: encoded(GrantAcquireRequest, message),
    decode(reader) {
      const { place, token, slots, change, holder } = readResponse(GrantAcquireResponse, reader);
      return { place: Number(place), token: Number(token), slots, change: Number(change), holder };
    },
  };
}

export interface AwaitResponse extends Omit<AcquireResponse, 'place'> {
  /** True if this client holds the lock and another acquire request is waiting for it. */
  readonly isWanted: boolean;
}

/**
 * Returns a long poll on the acquire request `attempt`. Depending on `until`, it waits until the lock is granted, gets
 * a waiter, or is lost. On timeout, the response holds the acquire request's current state.
 */
export function grantAwait(
  attempt: string,
  name: Buffer,
  change: number,
  until: 'granted' | 'wanted' | 'lost',
): Request<AwaitResponse> {
  const message = {
    attempt,
    name,
    change: BigInt(change),
    untilLost: until === 'lost',
    untilWanted: until === 'wanted',
  };
  return {
    kind: 'grantAwait',
    isLowPriority: until === 'lost',
    isWrite: false,
    body: encoded(GrantAwaitRequest, message),
    decode(reader) {
      // The recorded revision lets the new holder's reads with `session` consistency see the previous holder's writes.
      const { token, slots, change: at, wanted: isWanted, holder } = readResponse(GrantAwaitResponse, reader);
      return { token: Number(token), slots, change: Number(at), isWanted, holder };
    },
  };
}

/** Releases the acquire request `attempt`, granted or waiting. The result is false if the cluster no longer had it. */
export function grantRelease(attempt: string, to = ''): Request<boolean> {
  return {
    kind: 'grantRelease',
    isWrite: true,
    body: encoded(GrantReleaseRequest, { attempt, to }),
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
