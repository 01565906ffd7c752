/**
 * Encodes and decodes the payloads of stored records, so that protobuf types do not leak into the store. Decoders throw
 * on input that the encoders cannot have produced, and `decodeStored` adds the record's name to the error.
 */
import { BinaryWriter } from '@bufbuild/protobuf/wire';
import type * as raftProto from '../../../proto/gen/quorate/internal/raft.ts';
import * as storageProto from '../../../proto/gen/quorate/internal/storage.ts';
import { safeInteger } from '../../lib/integers.ts';
import { ReusedWriter } from '../../lib/reused-writer.ts';
import type { ConfState, HardState, LogIndex, SnapshotMeta } from '../../raft/types.ts';
import type { LeaseInfo, MemberRecord } from '../../state/model/result.ts';
import type { AppliedPoint } from '../member-store.ts';
import type { StateHash } from '../state-hash.ts';
import { StorageCorruptionError } from '../storage-errors.ts';
import { openRecord } from './record.ts';
import { outageGraceOf } from '../../lib/outage-grace.ts';

/** The state hash, and whether it diverged from the peers'. Both are stored with the last applied index. */
export interface StateMark {
  /** Undefined if the state was written by a release that has no state hash. */
  readonly sum: StateHash | undefined;
  /** The log index at which this member's state was found to differ from its peers', or 0 if it never was. */
  readonly divergedIndex: LogIndex;
}

const UNMARKED: StateMark = { sum: undefined, divergedIndex: 0 };

export interface SnapshotHeader {
  readonly formatVersion: number;
  readonly clusterId: bigint;
  readonly meta: SnapshotMeta;
  readonly revision: number;
}

export interface SnapshotTrailer {
  readonly records: number;
  readonly bytes: number;
  readonly crc: number;
}

/** Decodes a payload whose checksum was valid, and reports a decoder error as corruption of the record `what`. */
export function decodeStored<T>(decode: (payload: Buffer) => T, payload: Buffer, what: string, index?: number): T {
  try {
    return decode(payload);
  } catch (error: unknown) {
    throw new StorageCorruptionError(`${what} is corrupt: ${String(error)}`, index, { cause: error });
  }
}

/** Verifies the checksum of a stored record and decodes its payload. `what` names the record in a corruption error. */
export function decodeRecord<T>(decode: (payload: Buffer) => T, key: Buffer, record: Buffer, what: string): T {
  return decodeStored(decode, openRecord(key, record, what), what);
}

/** A reused encode buffer for the records that are written with every request. */
const writer = new ReusedWriter(() => new BinaryWriter());

export function hardStateMessage({ term, vote, commit }: HardState): raftProto.HardState {
  return { term: BigInt(term), vote, commit: BigInt(commit) };
}

export function hardStateFrom({ term, vote, commit }: raftProto.HardState): HardState {
  return { term: unsigned(term), vote, commit: unsigned(commit) };
}

export function encodeApplied(point: AppliedPoint, { sum, divergedIndex }: StateMark = UNMARKED): Uint8Array {
  const { index, term, conf, revision, level } = point;
  const message: storageProto.AppliedPoint = {
    index: BigInt(index),
    term: BigInt(term),
    conf: confMessage(conf),
    revision: BigInt(revision),
    level,
    sum: sum && stateHashMessage(sum),
    refutedIndex: BigInt(divergedIndex),
  };
  return writer.encodeBytes((to) => storageProto.AppliedPoint.encode(message, to));
}

export function decodeApplied(payload: Buffer): AppliedPoint {
  const { index, term, conf, revision, level } = storageProto.AppliedPoint.decode(payload);
  return {
    index: unsigned(index),
    term: unsigned(term),
    conf: confFrom(conf),
    revision: unsigned(revision),
    level,
  };
}

/** Decodes the state's hash and the index at which it diverged, if any, from the record of the last applied entry. */
export function decodeMark(payload: Buffer): StateMark {
  const { sum, refutedIndex } = storageProto.AppliedPoint.decode(payload);
  return { sum: sum && stateHashFrom(sum), divergedIndex: unsigned(refutedIndex) };
}

/** Converts a state hash to the protobuf message that is both stored and sent to peers. */
export function stateHashMessage({ origin, sum }: StateHash): storageProto.StateSum {
  return { origin: BigInt(origin), sum };
}

export function stateHashFrom({ origin, sum }: storageProto.StateSum): StateHash {
  return { origin: unsigned(origin), sum };
}

export function encodeMember(member: MemberRecord): Uint8Array {
  return storageProto.MemberRecord.encode(memberMessage(member)).finish();
}

export function memberMessage(member: MemberRecord): storageProto.MemberRecord {
  const { id, name, peerUrls, clientUrls, isRemoved = false, willVote = false, recoveryRevision } = member;
  const message = { id, name, peerUrls: [...peerUrls], clientUrls: [...clientUrls], removed: isRemoved, willVote };
  return recoveryRevision === undefined ? message : { ...message, recoveryRevision: BigInt(recoveryRevision) };
}

export function decodeMember(payload: Buffer): MemberRecord {
  return memberFrom(storageProto.MemberRecord.decode(payload));
}

export function memberFrom(record: storageProto.MemberRecord): MemberRecord {
  const { id, name, peerUrls, clientUrls, removed, willVote, recoveryRevision } = record;
  return {
    id,
    name,
    peerUrls,
    clientUrls,
    ...(removed && { isRemoved: true }),
    ...(willVote && { willVote }),
    ...(recoveryRevision !== undefined && { recoveryRevision: safeInteger(recoveryRevision) }),
  };
}

export function encodeLease(lease: LeaseInfo): Uint8Array {
  const { id, ttlMs, remainingMs, grantedIndex, owner = 0, client = '', outageGraceMs } = lease;
  const message: storageProto.StoredLease = {
    id,
    ttlMs: BigInt(ttlMs),
    remainingMs: BigInt(remainingMs),
    grantedIndex: BigInt(grantedIndex),
    owner: BigInt(owner),
    client: owner === 0 ? client : '',
    ownerClient: owner === 0 || client === '' ? undefined : client,
    outageGraceMs,
  };
  return writer.encodeBytes((to) => storageProto.StoredLease.encode(message, to));
}

export function decodeLease(payload: Buffer): LeaseInfo {
  const {
    id,
    ttlMs,
    remainingMs,
    grantedIndex,
    owner,
    client,
    ownerClient = client,
    outageGraceMs,
  } = storageProto.StoredLease.decode(payload);
  return {
    id,
    ttlMs: unsigned(ttlMs),
    remainingMs: unsigned(remainingMs),
    grantedIndex: unsigned(grantedIndex),
    ...outageGraceOf({ outageGraceMs }),
    ...(owner !== 0n && { owner: unsigned(owner) }),
    ...(ownerClient !== '' && { client: ownerClient }),
  };
}

/** Encodes a record that consists of one integer, such as the compacted revision. */
export function encodeNumber(value: number): Uint8Array {
  return uint64(BigInt(value));
}

export function decodeNumber(payload: Buffer): number {
  return unsigned(payload.readBigUInt64BE(0));
}

export function encodeSnapshotHeader({ formatVersion, clusterId, meta, revision }: SnapshotHeader): Uint8Array {
  const numbers = { formatVersion, clusterId, revision: BigInt(revision) };
  return storageProto.SnapshotHeader.encode({ ...numbers, meta: snapshotMetaMessage(meta) }).finish();
}

export function decodeSnapshotHeader(payload: Buffer): SnapshotHeader {
  const { formatVersion, clusterId, meta, revision } = storageProto.SnapshotHeader.decode(payload);
  return { formatVersion, clusterId, meta: snapshotMetaFrom(meta), revision: unsigned(revision) };
}

export function encodeSnapshotTrailer({ records, bytes, crc }: SnapshotTrailer): Uint8Array {
  return Buffer.concat([uint64(BigInt(records)), uint64(BigInt(bytes)), uint32(crc)]);
}

export function decodeSnapshotTrailer(payload: Buffer): SnapshotTrailer {
  return {
    records: unsigned(payload.readBigUInt64BE(0)),
    bytes: unsigned(payload.readBigUInt64BE(8)),
    crc: payload.readUInt32BE(16),
  };
}

/** Converts snapshot metadata to the protobuf message that is both stored and sent to peers. */
export function snapshotMetaMessage({ term, index, conf }: SnapshotMeta): raftProto.SnapshotMeta {
  return { term: BigInt(term), index: BigInt(index), conf: confMessage(conf) };
}

export function snapshotMetaFrom(message: raftProto.SnapshotMeta | undefined): SnapshotMeta {
  if (message === undefined) throw new RangeError('the snapshot point is missing');
  return { term: unsigned(message.term), index: unsigned(message.index), conf: confFrom(message.conf) };
}

export function confMessage({ voters, learners }: ConfState): raftProto.ConfState {
  return { voters: [...voters], learners: [...learners] };
}

export function confFrom(message: raftProto.ConfState | undefined): ConfState {
  if (message === undefined) throw new RangeError('the configuration is missing');
  return { voters: message.voters, learners: message.learners };
}

function uint32(value: number): Buffer {
  const bytes = Buffer.allocUnsafe(4);
  bytes.writeUInt32BE(value);
  return bytes;
}

function uint64(value: bigint): Buffer {
  const bytes = Buffer.allocUnsafe(8);
  bytes.writeBigUInt64BE(value);
  return bytes;
}

/** Converts an index, term or revision to a number. Throws RangeError unless it is a non-negative safe integer. */
function unsigned(value: bigint): number {
  if (value < 0n) throw new RangeError(`${value} is negative`);
  return safeInteger(value);
}
