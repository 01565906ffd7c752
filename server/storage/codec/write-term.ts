/**
 * What one write adds to the sum over the state (state-sums.ts). Mostly that is the checksum that its record carries anyway, so it
 * costs next to nothing however large the value is. It must never depend on a batch, nor on words that a later release may
 * choose better: then members that are updated one after the other would seem to differ.
 */
import { crc32 } from 'node:zlib';
import type { MemberRecord, SessionReply, StateWrite } from '../../state/model/result.js';
import type { EngineOp } from '../engine/engine.js';
import { stateSubkey } from './keys.js';
import { isPlain } from './plain-reply.js';
import { stateOp } from './record-ops.js';

/** What is counted differently begins differently. */
const RECORD = 1;
const DELETED = 2;
const GRANT_CLOCK = 3;
const PLAIN_REPLY = 4;
const REFUSAL = 5;
const MEMBER = 6;

/** Of a write whose record says too much or too little; undefined: the record has it. */
export function termOfWrite(write: StateWrite): number | undefined {
  // The last one of a batch stands for all.
  if (write.kind === 'grantClock') {
    const { lastPlace, lastToken, changes } = write.clock;
    return mixed(mixed(mixed(GRANT_CLOCK, lastPlace), lastToken), changes) >>> 0;
  }
  // Older releases do not record the owner of a lease. The generation is no part of a record's checksum.
  if (write.kind === 'putLease' && write.lease.owner !== undefined) {
    return termOfRecord(stateOp(0, { ...write, lease: { ...write.lease, owner: 0 } }));
  }
  if (write.kind === 'member') return termOfMember(write.member);
  return write.kind === 'putReply' ? termOfReply(write.reply) : undefined;
}

export function termOfRecord(op: EngineOp): number {
  if (op.type === 'put') return mixed(RECORD, op.value.readUInt32BE(0)) >>> 0;
  return mixed(DELETED, crc32(stateSubkey(op.key))) >>> 0;
}

/**
 * Founding members know each other from their flags, where names and the order of URLs may differ. Of one that was removed nothing
 * counts but that.
 */
function termOfMember({ id, peerUrls, clientUrls, isRemoved, willVote }: MemberRecord): number {
  const told = isRemoved === true ? [] : [[...peerUrls].sort(), clientUrls, willVote === true];
  return mixed(MEMBER, crc32(JSON.stringify([`${id}`, ...told]))) >>> 0;
}

/** Replies to plain puts share records, and the text of a refusal is for people. */
function termOfReply(reply: SessionReply): number | undefined {
  const { session, sequence, settled, contactMs, revision, outcome } = reply;
  if (outcome.ok && !isPlain(reply)) return undefined;
  const begun = outcome.ok ? PLAIN_REPLY : mixed(REFUSAL, crc32(outcome.code));
  return mixed(mixed(mixed(mixed(mixed(begun, session), sequence), settled), contactMs), revision) >>> 0;
}

/** Spreads a difference in any bit over all others: in a plain sum of checksums, two equal faults could make up for each other. */
function mixed(hash: number, number: number): number {
  let mix = Math.imul(hash ^ number, 0x9e37_79b1);
  mix = Math.imul(mix ^ (mix >>> 15), 0x85eb_ca6b);
  if (number >= 0x1_0000_0000) mix = Math.imul(mix ^ Math.floor(number / 0x1_0000_0000), 0xc2b2_ae35);
  return mix ^ (mix >>> 13);
}
