/** Encodes lease requests and decodes their responses, using the generated protobuf code. */
import {
  LeaseGrantRequest,
  LeaseGrantResponse,
  LeaseKeepAliveRequest,
  LeaseKeepAliveResponse,
  LeaseRevokeRequest,
  LeaseTimeToLiveRequest,
  LeaseTimeToLiveResponse,
} from '../../proto/gen/etcd/lease.ts';
import { type LeaseId, leaseIdFrom, leaseIdNumber, type Revision } from '../core/ids.ts';
import { type Random, randomId } from '../lib/random.ts';
import { bufferFrom, copyOf } from './bytes.ts';
import type { BindingFields } from '../core/lease-binding.ts';
import { decoded, readResponse } from './generated-message.ts';
import type { Namespace } from './key-range.ts';
import { readPut } from './kv-responses.ts';
import type { Request } from './request.ts';

export const KEEP_ALIVE = '/etcdserverpb.Lease/LeaseKeepAlive';

const EMPTY = Buffer.alloc(0);

export interface Granted extends Renewed {
  readonly revision: Revision;
  /** Whether the cluster has stored an outage grace with the lease. */
  readonly hasOutageGrace: boolean;
}

/** Returns a positive lease ID. A client that chooses the ID can use the lease without waiting for the grant. */
export function randomLeaseId(random: Random): LeaseId {
  return leaseIdFrom(BigInt(`0x${randomId(random.leaseIds ?? random, 2)}`) >> 1n || 1n);
}

/** Returns a LeaseGrant request. The TTL is rounded up to whole seconds. Without `id`, the server chooses one. */
export function leaseGrant(ttlMs: number, id?: LeaseId, outageGraceMs?: number): Request<Granted> {
  const message = LeaseGrantRequest.fromPartial({
    ID: id === undefined ? 0n : leaseIdNumber(id),
    TTL: BigInt(Math.ceil(Math.min(ttlMs, Number.MAX_SAFE_INTEGER) / 1_000)),
    outageGraceMs,
  });
  return {
    kind: 'leaseGrant',
    isWrite: true,
    body: bufferFrom(LeaseGrantRequest.encode(message).finish()),
    decode(reader) {
      const { ID, TTL, outageGraceMs: storedMs = 0 } = readResponse(LeaseGrantResponse, reader);
      const { revision } = reader;
      return { id: leaseIdFrom(ID), ttlMs: Number(TTL) * 1_000, revision, hasOutageGrace: storedMs > 0 };
    },
  };
}

export interface RevokeFlags {
  /** The lease has expired in this client, so the cluster records its locks as lost instead of released. */
  readonly lost?: true | undefined;
  /** The client was connected at the loss, as behind a blocked event loop, so the work under the lease counts as failed. */
  readonly blocked?: true | undefined;
  /** The lease has waiters, and none has timed out, so the cluster does not count their locks as blocked. */
  readonly canceled?: true | undefined;
  /** The holders may still be working, so the cluster applies their lock-delays. */
  readonly forced?: true | undefined;
}

export function leaseRevoke(
  id: LeaseId,
  { lost, blocked, canceled, forced }: RevokeFlags = {},
): Request<{ readonly revision: Revision }> {
  return {
    kind: 'leaseRevoke',
    isWrite: true,
    body: bufferFrom(LeaseRevokeRequest.encode({ ID: leaseIdNumber(id), forced, lost, blocked, canceled }).finish()),
    decode: readPut,
    // The response does not show whether the lease had keys.
    hasWritten: () => true,
  };
}

/** The result of `client.lease.timeToLive`. */
export interface LeaseInfo {
  /** The time until the lease expires, or undefined if the lease does not exist. */
  readonly remainingMs: number | undefined;
  /** The TTL that the lease was granted with. */
  readonly grantedMs: number;
  /** The attached keys within the client's namespace, unordered. Empty unless the call passed `keys: true`. */
  readonly keys: readonly Uint8Array[];
}

export function leaseTimeToLive(namespace: Namespace, id: LeaseId, wantsKeys: boolean): Request<LeaseInfo> {
  const message = { ID: leaseIdNumber(id), keys: wantsKeys };
  return {
    kind: 'leaseTimeToLive',
    isWrite: false,
    body: bufferFrom(LeaseTimeToLiveRequest.encode(message).finish()),
    decode(reader) {
      const { TTL, grantedTTL, keys } = readResponse(LeaseTimeToLiveResponse, reader);
      return {
        remainingMs: TTL < 0n ? undefined : Number(TTL) * 1_000,
        grantedMs: Number(grantedTTL) * 1_000,
        keys: keysIn(namespace, keys),
      };
    },
  };
}

/** Returns the keys inside the namespace, without its prefix. Keys of other namespaces can share the lease. */
function keysIn(namespace: Namespace = EMPTY, keys: readonly Uint8Array[]): readonly Uint8Array[] {
  const { length } = namespace;
  return keys.filter((key) => namespace.equals(key.subarray(0, length))).map((key) => copyOf(key, length, key.length));
}

export function keepAliveMessage(id: LeaseId, binding?: BindingFields): Uint8Array {
  return LeaseKeepAliveRequest.encode({ ID: leaseIdNumber(id), binding }).finish();
}

/** The lease ID of the extra response with which a member requests a renewal of all bound leases. */
export const REBIND_ID: LeaseId = leaseIdFrom(0n);

export interface Renewed {
  readonly id: LeaseId;
  /** The TTL, or 0 if the lease no longer exists. */
  readonly ttlMs: number;
  /** The epoch that binds the lease to the stream. Undefined if no binding was requested or the cluster has none. */
  readonly epoch?: string | undefined;
}

export function readKeepAliveResponse(bytes: Uint8Array): Renewed {
  const { ID, TTL, bindingEpoch: epoch } = decoded(LeaseKeepAliveResponse, bytes);
  return { id: leaseIdFrom(ID), ttlMs: Math.max(0, Number(TTL)) * 1_000, epoch };
}
