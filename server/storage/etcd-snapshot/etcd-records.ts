/** Converts Quorate's records to and from the entries of etcd's bbolt buckets. Numbers in keys are big-endian. */
import { KeyValue } from '../../../proto/gen/etcd/mvcc.ts';
import { Permission_Type, Role, User } from '../../../proto/gen/etcd/permission.ts';
import { DeleteCause, EtcdDeletion, EtcdLease } from '../../../proto/gen/quorate/internal/storage.ts';
import { bytesFrom, byteStringFrom, compareByteStrings } from '../../lib/bytes.ts';
import { safeInteger } from '../../lib/integers.ts';
import { WireReader } from '../../lib/wire-reader.ts';
import { WireWriter } from '../../lib/wire-writer.ts';
import type { Right, RoleRecord, UserRecord } from '../../state/model/auth-records.ts';
import type { LeaseInfo, Revision } from '../../state/model/result.ts';
import { CRC_BYTES } from '../codec/record.ts';
import { causeCodes, decodeDeleteCause, keyValueFrom, keyValueToWire } from '../codec/revision-codec.ts';
import type { StoredRevision } from '../member-store.ts';
import { type PackedRevision, unpacked } from '../state-scan.ts';
import type { LeafElement } from './bolt-page.ts';
import { outageGraceOf } from '../../lib/outage-grace.ts';

const REVISION_BYTES = 17;
const SEPARATOR = 0x5f;
const TOMBSTONE = 0x74;

const permissionTypes: Readonly<Record<Right, Permission_Type>> = {
  read: Permission_Type.READ,
  write: Permission_Type.WRITE,
  readWrite: Permission_Type.READWRITE,
};

export function revisionElement({ revision, tombstone, kv, cause }: StoredRevision): LeafElement {
  if (tombstone) {
    const code = cause === undefined ? DeleteCause.UNSPECIFIED : causeCodes[cause];
    const value = EtcdDeletion.encode({ key: bytesFrom(kv.key), cause: code }).finish();
    return { key: Buffer.concat([revisionKey(revision), Buffer.from([TOMBSTONE])]), value };
  }
  return { key: revisionKey(revision), value: KeyValue.encode(keyValueToWire(kv)).finish() };
}

/** The protobuf tags of the same fields in Quorate's revision record and in etcd's KeyValue. */
const stored = { key: 0x0a, value: 0x12, createRevision: 0x18, modRevision: 0x20, version: 0x28, lease: 0x30 } as const;
const etcd = { key: 0x0a, createRevision: 0x10, modRevision: 0x18, version: 0x20, value: 0x2a, lease: 0x30 } as const;
const NOTHING = new Uint8Array();
const writer = new WireWriter();
/** A separate writer, because a key is encoded while `writer` still holds the unfinished value. */
const keyWriter = new WireWriter();

/**
 * Converts a stored revision record to etcd's format. A put has the same fields in both, so they are only reordered.
 * `isSizingPass` means that the caller only measures the backup's size: the reordering, which does not change the
 * length, is then skipped.
 */
export function packedElement(packed: PackedRevision, isSizingPass: boolean): LeafElement {
  const { revision, record } = packed;
  const payload = record.subarray(CRC_BYTES);
  const reader = new WireReader(payload);
  const bytes = (tag: number): Uint8Array => (reader.has(tag) ? reader.bytes() : NOTHING);
  const number = (tag: number): number => (reader.has(tag) ? reader.varint() : 0);
  const key = bytes(stored.key);
  const value = bytes(stored.value);
  const created = number(stored.createRevision);
  const modified = number(stored.modRevision);
  const version = number(stored.version);
  const lease = reader.has(stored.lease) ? reader.varint64() : 0n;
  if (!reader.isAt(payload.length)) return revisionElement(unpacked(packed));
  if (isSizingPass) return { key: revisionKey(revision), value: payload };
  writer.begin(payload.length);
  if (key.length > 0) writer.bytesField(etcd.key, key);
  if (created > 0) writer.varintField(etcd.createRevision, created);
  if (modified > 0) writer.varintField(etcd.modRevision, modified);
  if (version > 0) writer.varintField(etcd.version, version);
  if (value.length > 0) writer.bytesField(etcd.value, value);
  if (lease !== 0n) {
    writer.byte(etcd.lease);
    writer.varint64(lease);
  }
  return { key: revisionKey(revision), value: writer.take() };
}

/** Parses an entry of etcd's `key` bucket. `stored` is undefined if the entry's value is empty. Throws RangeError. */
export function revisionFrom({ key, value }: LeafElement<Buffer>): {
  readonly revision: Revision;
  readonly stored?: StoredRevision;
} {
  const tombstone = key.length === REVISION_BYTES + 1 && key[REVISION_BYTES] === TOMBSTONE;
  const isRevision = (tombstone || key.length === REVISION_BYTES) && key[8] === SEPARATOR;
  // No request makes 2^32 changes, so the upper 32 bits of the change's number within its revision must be zero.
  if (!isRevision || key.readUInt32BE(9) !== 0) throw new RangeError('its key is not a revision');
  const revision = { main: safeInteger(key.readBigUInt64BE()), sub: key.readUInt32BE(13) };
  if (value.length === 0) return { revision };
  if (tombstone) {
    const deletion = EtcdDeletion.decode(value);
    const cause = decodeDeleteCause(deletion.cause);
    const kv = { key: byteStringFrom(deletion.key), ...DELETED, modRevision: revision.main };
    return { revision, stored: { revision, tombstone, kv, ...(cause !== undefined && { cause }) } };
  }
  const kv = keyValueOf(value);
  if (kv.modRevision !== revision.main) throw new RangeError(`its value has mod revision ${kv.modRevision}`);
  const isPossible = kv.version > 0 && kv.createRevision > 0 && kv.createRevision <= kv.modRevision;
  if (!isPossible) throw new RangeError(`it has version ${kv.version}, and was created at ${kv.createRevision}`);
  return { revision, stored: { revision, tombstone, kv } };
}

/** Decodes etcd's KeyValue, by hand where possible, because the generated code makes an extra copy of the value. */
function keyValueOf(stored: Buffer): StoredRevision['kv'] {
  const reader = new WireReader(stored);
  const number = (tag: number): number => (reader.has(tag) ? reader.varint() : 0);
  const kv = {
    key: reader.has(etcd.key) ? reader.byteString() : '',
    createRevision: number(etcd.createRevision),
    modRevision: number(etcd.modRevision),
    version: number(etcd.version),
    value: reader.has(etcd.value) ? reader.byteString() : '',
    lease: reader.has(etcd.lease) ? reader.varint64() : 0n,
  };
  return reader.isAt(stored.length) ? kv : keyValueFrom(KeyValue.decode(stored));
}

const DELETED = { value: '', createRevision: 0, version: 0, lease: 0n } as const;

export function revisionKey({ main, sub }: Revision): Buffer {
  keyWriter.begin(REVISION_BYTES);
  keyWriter.uint64BE(main);
  keyWriter.byte(SEPARATOR);
  keyWriter.uint64BE(sub);
  return keyWriter.take();
}

/** Encodes a lease for etcd, which stores whole seconds. Times are rounded up, so that no lease expires early. */
export function leaseElement({ id, ttlMs, remainingMs, outageGraceMs }: LeaseInfo): LeafElement {
  const seconds = (ms: number): bigint => BigInt(Math.ceil(ms / 1_000));
  const value = EtcdLease.encode({
    id,
    ttl: seconds(ttlMs),
    remainingTtl: seconds(remainingMs),
    outageGraceMs,
  }).finish();
  return { key: number64(BigInt.asUintN(64, id)), value };
}

/** Decodes etcd's lease. It restarts with its full TTL, because its client may have renewed it after the backup. */
export function leaseFrom({ value }: LeafElement<Buffer>, grantedIndex: number): LeaseInfo {
  const { id, ttl, outageGraceMs } = EtcdLease.decode(value);
  return { id, ttlMs: safeInteger(ttl) * 1_000, remainingMs: 0, grantedIndex, ...outageGraceOf({ outageGraceMs }) };
}

export function userElement({ name, password, roles }: UserRecord): LeafElement {
  const key = Buffer.from(name);
  const options = { noPassword: password === '' };
  return {
    key,
    value: User.encode({ name: key, password: Buffer.from(password), roles: [...roles], options }).finish(),
  };
}

/** Decodes etcd's user. `id` is its new user ID, and `login` the ID that its auth tokens will contain. */
export function userFrom({ value }: LeafElement<Buffer>, id: number, login: number): UserRecord {
  const { name, password, roles } = User.decode(value);
  return { name: name.toString(), id, login, password: password.toString(), roles: [...new Set(roles)].toSorted() };
}

export function roleElement({ name, permissions }: RoleRecord): LeafElement {
  const key = Buffer.from(name);
  const keyPermission = permissions.map((permission) => ({
    permType: permissionTypes[permission.right],
    key: bytesFrom(permission.key),
    rangeEnd: bytesFrom(permission.rangeEnd),
  }));
  return { key, value: Role.encode({ name: key, keyPermission }).finish() };
}

export function roleFrom({ value }: LeafElement<Buffer>): RoleRecord {
  const { name, keyPermission } = Role.decode(value);
  const permissions = keyPermission.map(({ permType, key, rangeEnd }) => {
    const right = (Object.keys(permissionTypes) as Right[]).find((one) => permissionTypes[one] === permType);
    if (right === undefined) throw new RangeError(`unknown permission type ${permType}`);
    return { right, key: byteStringFrom(key), rangeEnd: byteStringFrom(rangeEnd) };
  });
  const sorted = permissions.toSorted(
    (a, b) => compareByteStrings(a.key, b.key) || compareByteStrings(a.rangeEnd, b.rangeEnd),
  );
  return { name: name.toString(), permissions: sorted };
}

export function settingElement(name: string, value: Buffer): LeafElement {
  return { key: Buffer.from(name), value };
}

export function number64(value: number | bigint): Buffer {
  const bytes = Buffer.allocUnsafe(8);
  bytes.writeBigUInt64BE(BigInt(value));
  return bytes;
}
