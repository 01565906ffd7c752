/** Leases: few enough to be left to the generated code. */
import type { ResponseHeader } from '@quorate/proto/etcd/header.js';
import {
  LeaseGrantRequest,
  LeaseGrantResponse,
  LeaseKeepAliveRequest,
  LeaseKeepAliveResponse,
  LeaseRevokeRequest,
  LeaseTimeToLiveRequest,
  LeaseTimeToLiveResponse,
} from '@quorate/proto/etcd/lease.js';
import { type LeaseId, leaseIdFrom, leaseIdNumber, type Revision } from '../core/ids.js';
import { copyOf } from './bytes.js';
import { bufferOf, decoded, restOf } from './generated-message.js';
import type { Namespace } from './key-range.js';
import { readPut } from './kv-answers.js';
import type { Request } from './request.js';

const EMPTY = Buffer.alloc(0);

export interface Granted {
  readonly id: LeaseId;
  readonly ttlMs: number;
  readonly revision: Revision;
  /** '' when the member does not say it. */
  readonly clusterId: string;
}

/** The wire knows whole seconds, of which it holds more than a member grants. */
export function leaseGrant(ttlMs: number): Request<Granted> {
  const message = LeaseGrantRequest.fromPartial({
    TTL: BigInt(Math.ceil(Math.min(ttlMs, Number.MAX_SAFE_INTEGER) / 1_000)),
  });
  return {
    kind: 'leaseGrant',
    isWrite: true,
    consistency: undefined,
    body: bufferOf(LeaseGrantRequest.encode(message).finish()),
    decode(reader) {
      const { ID, TTL, header } = decoded(LeaseGrantResponse, restOf(reader));
      reader.revision = Number(header?.revision ?? 0n) as Revision;
      const { revision } = reader;
      return { id: leaseIdFrom(ID), ttlMs: Number(TTL) * 1_000, revision, clusterId: clusterIdIn(header) };
    },
  };
}

export function leaseRevoke(id: LeaseId): Request<{ readonly revision: Revision }> {
  return {
    kind: 'leaseRevoke',
    isWrite: true,
    consistency: undefined,
    body: bufferOf(LeaseRevokeRequest.encode({ ID: leaseIdNumber(id) }).finish()),
    decode: readPut,
  };
}

export interface TimeToLive {
  /** Undefined: there is no such lease. */
  readonly remainingMs: number | undefined;
  readonly grantedMs: number;
  /** As the client knows them. */
  readonly keys: readonly Uint8Array[];
}

export function leaseTimeToLive(namespace: Namespace, id: LeaseId, wantsKeys: boolean): Request<TimeToLive> {
  const message = { ID: leaseIdNumber(id), keys: wantsKeys };
  return {
    kind: 'leaseTimeToLive',
    isWrite: false,
    consistency: undefined,
    body: bufferOf(LeaseTimeToLiveRequest.encode(message).finish()),
    decode(reader) {
      const { header, TTL, grantedTTL, keys } = decoded(LeaseTimeToLiveResponse, restOf(reader));
      reader.revision = Number(header?.revision ?? 0n) as Revision;
      return {
        remainingMs: TTL < 0n ? undefined : Number(TTL) * 1_000,
        grantedMs: Number(grantedTTL) * 1_000,
        keys: keysIn(namespace, keys),
      };
    },
  };
}

/** Keys of others may hang on the same lease. */
function keysIn(namespace: Namespace = EMPTY, keys: readonly Uint8Array[]): readonly Uint8Array[] {
  const { length } = namespace;
  return keys.filter((key) => namespace.equals(key.subarray(0, length))).map((key) => copyOf(key, length, key.length));
}

export function keepAliveMessage(id: LeaseId): Uint8Array {
  return LeaseKeepAliveRequest.encode({ ID: leaseIdNumber(id) }).finish();
}

export interface Renewed {
  readonly id: LeaseId;
  /** 0 when there is no such lease any more. */
  readonly ttlMs: number;
  /** '' when the member does not say it. */
  readonly clusterId: string;
}

export function readKeepAliveResponse(bytes: Uint8Array): Renewed {
  const { ID, TTL, header } = LeaseKeepAliveResponse.decode(bytes);
  return { id: leaseIdFrom(ID), ttlMs: Math.max(0, Number(TTL)) * 1_000, clusterId: clusterIdIn(header) };
}

/** As text, because whoever traces calls may write their results down as JSON. */
function clusterIdIn(header: ResponseHeader | undefined): string {
  return header === undefined || header.clusterId === 0n ? '' : header.clusterId.toString(16);
}
