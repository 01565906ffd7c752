/** Fills a member's heap with data of one shape, and reads a digest of the data. */
import { createHash } from 'node:crypto';
import {
  AuthenticateRequest,
  AuthenticateResponse,
  AuthRoleAddRequest,
  AuthRoleGrantPermissionRequest,
  AuthUserAddRequest,
  AuthUserGrantRoleRequest,
} from '../../../../proto/gen/etcd/auth.ts';
import {
  type MessageFns,
  PutRequest,
  RangeRequest,
  RangeStreamResponse,
  TxnRequest,
} from '../../../../proto/gen/etcd/kv.ts';
import { LeaseGrantRequest } from '../../../../proto/gen/etcd/lease.ts';
import { GrantAcquireRequest, GrantMode } from '../../../../proto/gen/quorate/v1/coordination.ts';
import { grpcCall, type Verdict, type Wire, type WireCall } from './wire.ts';

export interface Shape {
  readonly name: string;
  readonly valueBytes: number;
  /** The number of keys that the fill writes repeatedly. Default: it writes each key once. */
  readonly rewrittenKeys?: number;
  readonly isLeased?: boolean;
  readonly hasLocks?: boolean;
}

export const SHAPES: readonly Shape[] = [
  { name: 'history', valueBytes: 2_000, rewrittenKeys: 12_000 },
  { name: 'small keys on one lease', valueBytes: 8, isLeased: true },
  { name: 'large values', valueBytes: 400_000 },
  { name: 'locks with metadata', valueBytes: 100, hasLocks: true },
  { name: 'small keys', valueBytes: 100 },
];

/** The leases have the IDs 1 to LEASES, and outlast the test. */
export const LEASES = 500;
export const ROLE = 'role';
export const ROOT = { name: 'root', password: 'password' } as const;
export const ALL_KEYS = { key: Buffer.from('k/'), rangeEnd: Buffer.from('k0') } as const;
/** The verdicts that do not end a fill. On a busy machine, writes time out and the leader can step down. */
const KEEP_WRITING = new Set([
  'OK',
  'TOO_MANY_REQUESTS',
  'OUTCOME_UNKNOWN',
  'LEASE_NOT_FOUND',
  'DEADLINE_EXCEEDED',
  'NO_LEADER',
  'PROPOSAL_DROPPED',
]);
/** A fill fails if no write has succeeded for this long. */
const STALLED_MS_MAX = 180_000;
const PERMISSIONS = 300;
const WRITERS = 8;
const TXN_OPS = 128;
const TXN_BYTES = 500_000;
/** How often the shape `history` writes each of its rewritten keys. */
const VERSIONS = 3;
const LOCK_NAMES = 16;

export const keyOf = (number: number): Buffer => Buffer.from(`k/${String(number).padStart(8, '0')}`);
export const lockOf = (number: number): Buffer => Buffer.from(`lock/${number}`);

export type PartialOf<Message> = Parameters<MessageFns<Message>['fromPartial']>[0];

export function encoded<Message>(type: MessageFns<Message>, message: PartialOf<Message>): Uint8Array {
  return type.encode(type.fromPartial(message)).finish();
}

export class Data {
  /** The number of key names and of lock requests that the fills have used. */
  keys = 0;
  locks = 0;
  #writes = 0;
  readonly shape: Shape;

  constructor(shape: Shape) {
    this.shape = shape;
  }

  /** Creates the leases and a role with many permissions. */
  async prepare(wire: Wire): Promise<void> {
    await wire.call(grpcCall('/etcdserverpb.Auth/RoleAdd', [encoded(AuthRoleAddRequest, { name: ROLE })]));
    const leases = Array.from({ length: LEASES }, (_, place) =>
      grpcCall('/etcdserverpb.Lease/LeaseGrant', [encoded(LeaseGrantRequest, { ID: BigInt(place + 1), TTL: 9_000n })]),
    );
    const permissions = Array.from({ length: PERMISSIONS }, (_, place) =>
      grpcCall('/etcdserverpb.Auth/RoleGrantPermission', [
        encoded(AuthRoleGrantPermissionRequest, { name: ROLE, perm: { key: keyOf(place) } }),
      ]),
    );
    await Promise.all([...leases, ...permissions].map((call) => wire.call(call)));
  }

  /** Writes until the member refuses, and returns the errors that ended the writers. Throws if the fill stalls. */
  async fill(wire: Wire): Promise<ReadonlySet<Verdict>> {
    let writtenAt = performance.now();
    const write = async (): Promise<Verdict> => {
      for (;;) {
        const verdict = await wire.call(this.shape.hasLocks && this.keys > 1_000 ? this.#acquire() : this.#put());
        if (!KEEP_WRITING.has(verdict)) return verdict;
        if (verdict === 'OK') writtenAt = performance.now();
        else if (performance.now() - writtenAt > STALLED_MS_MAX)
          throw new Error(`no write has succeeded for ${STALLED_MS_MAX} ms, and the last one failed with ${verdict}`);
        if (verdict === 'LEASE_NOT_FOUND') await this.prepare(wire);
      }
    };
    return new Set(await Promise.all(Array.from({ length: WRITERS }, write)));
  }

  #put(): WireCall {
    const { valueBytes, rewrittenKeys = 0, isLeased } = this.shape;
    const value = Buffer.alloc(valueBytes, 'v');
    const success = Array.from({ length: Math.min(TXN_OPS, Math.floor(TXN_BYTES / valueBytes)) }, () => {
      const rewrites = rewrittenKeys * (VERSIONS - 1);
      const number = this.#writes < rewrittenKeys * VERSIONS ? this.#writes % rewrittenKeys : this.#writes - rewrites;
      this.#writes += 1;
      this.keys = Math.max(this.keys, number + 1);
      const put = PutRequest.fromPartial({ key: keyOf(number), value, lease: isLeased ? 1n : 0n });
      return { request: { $case: 'requestPut' as const, value: put } };
    });
    return grpcCall('/etcdserverpb.KV/Txn', [encoded(TxnRequest, { success })]);
  }

  /** Most requests share a lock with 500 others. The rest hold 16 locks each, so a listing repeats them 16 times. */
  #acquire(): WireCall {
    this.locks += 1;
    const isShared = this.locks % 8 > 0;
    const own = Array.from({ length: LOCK_NAMES }, (_, place) => Buffer.from(`own/${this.locks}/${10 + place}`));
    const request = encoded(GrantAcquireRequest, {
      attempt: `attempt-${this.locks}`,
      names: isShared ? [lockOf(Math.floor(this.locks / 500))] : own,
      lease: BigInt(2 + (this.locks % (LEASES - 1))),
      mode: isShared ? GrantMode.SHARED : GrantMode.EXCLUSIVE,
      weight: 1,
      metadata: Buffer.alloc(4_096, 'm'),
      value: Buffer.alloc(4_096, 'v'),
    });
    return grpcCall('/quorate.v1.Coordination/Acquire', [request]);
  }
}

/** Enables authentication, and logs `wire` in as root for gRPC, HTTP and the console. */
export async function enableAuth(wire: Wire): Promise<Verdict> {
  const call = (name: string, message: Uint8Array, rest: Partial<WireCall> = {}) =>
    wire.call(grpcCall(`/etcdserverpb.Auth/${name}`, [message], rest));
  await call('UserAdd', encoded(AuthUserAddRequest, ROOT));
  await call('UserGrantRole', encoded(AuthUserGrantRoleRequest, { user: 'root', role: 'root' }));
  await call('AuthEnable', Buffer.alloc(0));
  return call('Authenticate', encoded(AuthenticateRequest, ROOT), {
    onMessage(message) {
      const { token, header } = AuthenticateResponse.decode(message);
      wire.credentials = { token, authorization: token, cookie: `quorate-${header?.clusterId.toString(16)}=${token}` };
    },
  });
}

/** Returns the number and a hash of all keys with their values and revisions, or undefined if the read fails. */
export async function digestOf(wire: Wire): Promise<string | undefined> {
  const hash = createHash('sha1');
  let keys = 0;
  const onMessage = (message: Buffer): void => {
    for (const { key, value, modRevision, lease } of RangeStreamResponse.decode(message).rangeResponse?.kvs ?? []) {
      hash.update(key).update(value).update(`${modRevision} ${lease}`);
      keys += 1;
    }
  };
  const verdict = await wire.call(
    grpcCall('/etcdserverpb.KV/RangeStream', [encoded(RangeRequest, ALL_KEYS)], { onMessage }),
  );
  return verdict === 'OK' ? `${keys} keys, ${hash.digest('hex')}` : undefined;
}
