/**
 * The layout of the engine's keys. Numbers are big-endian, so that keys sort in numeric order.
 *
 *   'cluster'                           the ID of the state's cluster
 *   's' generation u32, table u8, ...   the replicated state: applied point, compacted revision, members,
 *                                       revisions, leases, sessions and replies, grants, users and roles, alarms
 *
 * A generation is one copy of the replicated state. Installing a snapshot starts a new generation, and the log's metadata
 * names the one in use. A generation is one contiguous key range that starts with the applied point, so a single iterator
 * reads a consistent view of it.
 */
import { WireWriter } from '../../lib/wire-writer.ts';
import type { NodeId } from '../../raft/types.ts';
import type { Revision } from '../../state/model/result.ts';
import type { KeyRange } from '../engine/engine.ts';

const STATE_PREFIX = 0x73;
const GENERATION_END = 5;
/** The offset in a state record's key after the 's' prefix and the u32 that numbers the copy of the state. */
export const STATE_SUBKEY_START = GENERATION_END;

/** The table byte of state keys. A scan returns the tables in this order, and rebuilding the state relies on that. */
export const stateTable = {
  applied: 1,
  compacted: 2,
  member: 3,
  revision: 4,
  lease: 5,
  sessionClock: 6,
  session: 7,
  reply: 8,
  grantClock: 9,
  grant: 10,
  authSettings: 11,
  user: 12,
  role: 13,
  alarm: 14,
} as const;
const TABLE_END = 15;

export const everyKey: KeyRange = { gte: Buffer.from([0]), lt: Buffer.from([0xff]) };
export const everyStateKey: KeyRange = { gte: Buffer.from([STATE_PREFIX]), lt: Buffer.from([STATE_PREFIX + 1]) };

/** The shared buffer for encoding a key on its own, as opposed to a key together with its value. */
const writer = new WireWriter();

/**
 * Returns the subkey of a state record: its key without the prefix and the number of the state's copy (generation).
 * Checksums and snapshots use the subkey, so a record is valid in every generation and on every member.
 */
export function stateSubkey(key: Buffer): Buffer {
  return key.subarray(GENERATION_END);
}

/** Returns the `stateTable` number in the key of a state record. */
export function tableOf(key: Buffer): number {
  return key.readUInt8(GENERATION_END);
}

export function stateKey(generation: number, subkey: Buffer): Buffer {
  const key = Buffer.allocUnsafe(GENERATION_END + subkey.length);
  key[0] = STATE_PREFIX;
  key.writeUInt32BE(generation, 1);
  key.set(subkey, GENERATION_END);
  return key;
}

export const appliedSubkey: Buffer = Buffer.from([stateTable.applied]);
export const compactedSubkey: Buffer = Buffer.from([stateTable.compacted]);

export function memberSubkey(id: NodeId): Buffer {
  const subkey = Buffer.allocUnsafe(9);
  subkey[0] = stateTable.member;
  subkey.writeBigUInt64BE(id, 1);
  return subkey;
}

/** Lease IDs are signed, and are stored in two's complement. */
export function leaseSubkey(id: bigint): Buffer {
  const subkey = Buffer.allocUnsafe(9);
  subkey[0] = stateTable.lease;
  subkey.writeBigInt64BE(id, 1);
  return subkey;
}

export const sessionClockSubkey: Buffer = Buffer.from([stateTable.sessionClock]);

export function sessionSubkey(id: number): Buffer {
  return numberSubkey(stateTable.session, id);
}

export const grantClockSubkey: Buffer = Buffer.from([stateTable.grantClock]);

export function grantSubkey(place: number): Buffer {
  return numberSubkey(stateTable.grant, place);
}

function numberSubkey(table: number, number: number): Buffer {
  writer.begin(9);
  writer.byte(table);
  writer.uint64BE(number);
  return writer.take();
}

export const authSettingsSubkey: Buffer = Buffer.from([stateTable.authSettings]);

export function userSubkey(name: string): Buffer {
  return Buffer.concat([Buffer.from([stateTable.user]), Buffer.from(name)]);
}

export function roleSubkey(name: string): Buffer {
  return Buffer.concat([Buffer.from([stateTable.role]), Buffer.from(name)]);
}

/** `type` is the protobuf enum number of the alarm type. */
export function alarmSubkey(member: NodeId, type: number): Buffer {
  const subkey = Buffer.allocUnsafe(10);
  subkey[0] = stateTable.alarm;
  subkey.writeBigUInt64BE(member, 1);
  subkey[9] = type;
  return subkey;
}

/**
 * The number of database keys per client session for the replies that are cached for retries. The keys are reused as a
 * ring buffer, which suffices because a session caches at most this many replies (WINDOW_REPLIES).
 */
export const REPLY_SLOTS = 1024;

const REPLY_SUBKEY_BYTES = 13;

export function replySubkey(session: number, sequence: number): Buffer {
  writer.begin(REPLY_SUBKEY_BYTES);
  writer.byte(stateTable.reply);
  writer.uint64BE(session);
  writer.uint32BE(sequence % REPLY_SLOTS);
  return writer.take();
}

const REVISION_SUBKEY_BYTES = 13;
export const REVISION_KEY_BYTES = GENERATION_END + REVISION_SUBKEY_BYTES;

/** Writes the full database key of the record for one MVCC revision of a key. */
export function writeRevisionKey(to: WireWriter, generation: number, revision: Revision): void {
  to.byte(STATE_PREFIX);
  to.uint32BE(generation);
  writeRevisionSubkey(to, revision);
}

function writeRevisionSubkey(to: WireWriter, { main, sub }: Revision): void {
  to.byte(stateTable.revision);
  to.uint64BE(main);
  to.uint32BE(sub);
}

export function revisionSubkey(revision: Revision): Buffer {
  writer.begin(REVISION_SUBKEY_BYTES);
  writeRevisionSubkey(writer, revision);
  return writer.take();
}

/**
 * Parses the MVCC revision from a storage key. `start` is the offset of the byte that identifies the record type.
 * Returns undefined if the key belongs to another type of record.
 */
export function revisionOf(key: Buffer, start = 0): Revision | undefined {
  if (key.length - start !== REVISION_SUBKEY_BYTES || key[start] !== stateTable.revision) return undefined;
  return { main: readUint64(key, start + 1), sub: key.readUInt32BE(start + 9) };
}

export function stateRange(generation: number): KeyRange {
  return { gte: stateKey(generation, appliedSubkey), lt: stateKey(generation, Buffer.from([TABLE_END])) };
}

/** Returns the key range from the start of one stored copy (generation) of the state through MVCC revision `upTo`. */
export function stateRangeUpTo(generation: number, upTo: number): KeyRange {
  return { gte: stateKey(generation, appliedSubkey), lt: firstKeyAtRevision(generation, upTo + 1) };
}

/** Returns the key range of the records before the key history: applied index, compacted revision and members. */
export function stateHeadRange(generation: number): KeyRange {
  return stateRangeUpTo(generation, -1);
}

/** Returns the key range of all changes in the MVCC revisions `from` to `upTo`, inclusive. */
export function revisionRange(generation: number, from: number, upTo: number, sub = 0): KeyRange {
  return {
    gte: stateKey(generation, revisionSubkey({ main: from, sub })),
    lt: firstKeyAtRevision(generation, upTo + 1),
  };
}

function firstKeyAtRevision(generation: number, main: number): Buffer {
  return stateKey(generation, revisionSubkey({ main, sub: 0 }));
}

function readUint64(source: Buffer, offset: number): number {
  return source.readUInt32BE(offset) * 0x1_0000_0000 + source.readUInt32BE(offset + 4);
}
