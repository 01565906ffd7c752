/** Grants: few enough to be left to the generated code. */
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
import { bufferOf, decoded, restOf } from './generated-message.js';
import { readPut } from './kv-answers.js';
import type { Request } from './request.js';

/** What is asked for. Names as the members have them. */
export interface Wish {
  readonly attempt: string;
  readonly names: readonly Buffer[];
  readonly lease: LeaseId;
  readonly mode: 'exclusive' | 'shared';
  readonly weight: number;
  readonly capacity: number;
  readonly priority: number;
  readonly lockDelayMs: number;
  /** How many come with the grant: its own, and those after it. */
  readonly tokens: number;
  readonly metadata: Buffer;
  readonly value: Buffer;
  readonly mayWait: boolean;
}

export interface Place {
  /** 0: it was not free, and was not waited for. */
  readonly place: number;
  /** 0: it waits. */
  readonly token: number;
  readonly slots: readonly number[];
  readonly change: number;
  /** An attempt that holds what this one waits for, or held it last. Empty: it does not wait, or the member does not say. */
  readonly holder: string;
}

export function grantAcquire(fields: Wish): Request<Place> {
  // Written out: spreads cost V8 more than all else that is done for a lock.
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
    consistency: undefined,
    body: bufferOf(GrantAcquireRequest.encode(message).finish()),
    decode(reader) {
      const { header, place, token, slots, change, holder } = decoded(GrantAcquireResponse, restOf(reader));
      reader.revision = Number(header?.revision ?? 0n) as Revision;
      return { place: Number(place), token: Number(token), slots, change: Number(change), holder };
    },
  };
}

export interface AwaitResponse extends Omit<Place, 'place'> {
  /** It is held, and somebody waits for it. */
  readonly isWanted: boolean;
}

/** Answered as it stands when the member's patience is over. */
export function grantAwait(
  attempt: string,
  name: Buffer,
  change: number,
  until: 'granted' | 'wanted' | 'lost',
): Request<AwaitResponse> {
  const untils = { untilLost: until === 'lost', untilWanted: until === 'wanted' };
  const message = { attempt, name, change: BigInt(change), ...untils };
  return {
    kind: 'grantAwait',
    isLowPriority: until === 'lost',
    isWrite: false,
    consistency: undefined,
    body: bufferOf(GrantAwaitRequest.encode(message).finish()),
    decode(reader) {
      const response = decoded(GrantAwaitResponse, restOf(reader));
      const { header, token, slots, change: at, wanted: isWanted, holder } = response;
      // What the holder before has written is below: reads of the new one must show it.
      reader.revision = Number(header?.revision ?? 0n) as Revision;
      return { token: Number(token), slots, change: Number(at), isWanted, holder };
    },
  };
}

/** False: there was no such attempt any more. */
export function grantRelease(attempt: string, to = ''): Request<boolean> {
  return {
    kind: 'grantRelease',
    isWrite: true,
    consistency: undefined,
    body: bufferOf(GrantReleaseRequest.encode({ attempt, to }).finish()),
    decode(reader) {
      const { header, released } = decoded(GrantReleaseResponse, restOf(reader));
      reader.revision = Number(header?.revision ?? 0n) as Revision;
      return released;
    },
  };
}

export function grantProclaim(attempt: string, token: number, value: Buffer): Request<{ readonly revision: Revision }> {
  return {
    kind: 'grantProclaim',
    isWrite: true,
    consistency: undefined,
    body: bufferOf(GrantProclaimRequest.encode({ attempt, token: BigInt(token), value }).finish()),
    decode: readPut,
  };
}
