/**
 * Computes the hash of a write: the value that it adds to the state hash (state-hash.ts). Most hashes derive from
 * the record's existing checksum, so large values cost nothing extra. A hash must not depend on batching, or on message
 * texts that a later release may reword. Otherwise members would appear to diverge during a rolling upgrade.
 */
import { crc32 } from 'node:zlib';
import type { MemberRecord, SessionReply, StateWrite } from '../../state/model/result.ts';
import type { EngineOp } from '../engine/engine.ts';
import { stateSubkey } from './keys.ts';
import { stateOp } from './record-ops.ts';
import { isPlain } from './session-codec.ts';

/** Seeds that distinguish the kinds of write in the state hash. */
const RECORD = 1;
const DELETED = 2;
const GRANT_CLOCK = 3;
const PLAIN_REPLY = 4;
const REFUSAL = 5;
const MEMBER = 6;

/**
 * Returns the value that a write adds to the state hash, for writes whose stored bytes may differ between members.
 * Returns undefined for all other writes, whose stored record is hashed instead.
 */
export function hashWrite(write: StateWrite): number | undefined {
  // Hash the values of the lock counters instead of their record's checksum. A disk batch stores only its last write of
  // the counters, so the earlier writes have no record.
  if (write.kind === 'grantClock') {
    const { lastPlace, lastToken, changes } = write.clock;
    return mixed(mixed(mixed(GRANT_CLOCK, lastPlace), lastToken), changes) >>> 0;
  }
  // Hash a lease without its owner, because one member's stored lease may lack the owner that another has. The
  // first argument of `stateOp` (which stored copy of the state to write) does not affect the hash, so 0 will do.
  if (write.kind === 'putLease' && (write.lease.owner ?? write.lease.client) !== undefined) {
    return hashRecord(stateOp(0, { ...write, lease: { ...write.lease, owner: 0, client: '' } }));
  }
  if (write.kind === 'member') return hashMember(write.member);
  return write.kind === 'putReply' ? hashReply(write.reply) : undefined;
}

export function hashRecord(op: EngineOp): number {
  if (op.type === 'put') return mixed(RECORD, op.value.readUInt32BE(0)) >>> 0;
  return mixed(DELETED, crc32(stateSubkey(op.key))) >>> 0;
}

/**
 * Hashes a member without its name and with its peer URLs sorted: initial members take both from their own flags, which
 * may differ. For a removed member, only the ID is hashed.
 */
function hashMember({ id, peerUrls, clientUrls, isRemoved, willVote }: MemberRecord): number {
  const fields = isRemoved === true ? [] : [[...peerUrls].sort(), clientUrls, willVote === true];
  return mixed(MEMBER, crc32(JSON.stringify([`${id}`, ...fields]))) >>> 0;
}

/**
 * Returns the value that a cached reply adds to the state hash, if the reply is an error or is for a put that returns
 * no previous value. Otherwise returns undefined. Hashes the fields, because the stored bytes may differ between
 * members: each member may merge consecutive put replies into one disk record, and releases may word errors
 * differently.
 */
function hashReply(reply: SessionReply): number | undefined {
  const { session, sequence, settled, contactMs, revision, outcome } = reply;
  if (outcome.ok && !isPlain(reply)) return undefined;
  const seed = outcome.ok ? PLAIN_REPLY : mixed(REFUSAL, crc32(outcome.code));
  return mixed(mixed(mixed(mixed(mixed(seed, session), sequence), settled), contactMs), revision) >>> 0;
}

/**
 * Mixes the bits of `number` into `hash` nonlinearly. The state hash is a sum over all writes, and in a sum of plain
 * CRCs the same corruption in two records could cancel out.
 */
function mixed(hash: number, number: number): number {
  let mix = Math.imul(hash ^ number, 0x9e37_79b1);
  mix = Math.imul(mix ^ (mix >>> 15), 0x85eb_ca6b);
  if (number >= 0x1_0000_0000) mix = Math.imul(mix ^ Math.floor(number / 0x1_0000_0000), 0xc2b2_ae35);
  return mix ^ (mix >>> 13);
}
