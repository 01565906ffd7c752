/** Builds the engine operation that puts or deletes one record, with its key, payload and checksum. */
import { WireWriter } from '../../lib/wire-writer.ts';
import type { PutRevision, StateWrite } from '../../state/model/result.ts';
import * as codec from './codec.ts';
import type { EngineOp } from '../engine/engine.ts';
import type { AppliedPoint } from '../member-store.ts';
import { encodeAlarm, subkeyOfAlarm } from './alarm-records.ts';
import { encodeAuthSettings, encodeRole, encodeUser } from './auth-codec.ts';
import { encodeGrant, encodeGrantClock } from './grant-codec.ts';
import * as keys from './keys.ts';
import { CRC_BYTES, frameRecord, sealRecord } from './record.ts';
import { revisionSizeMax, writeRevision } from './revision-codec.ts';
import { encodeReply, encodeSession, encodeSessionClock } from './session-codec.ts';

/** The keys and records of a batch share this writer's buffers, and are garbage collected together. */
const writer = new WireWriter();

export function appliedOp(generation: number, applied: AppliedPoint, mark?: codec.StateMark): EngineOp {
  return statePut(generation, keys.appliedSubkey, codec.encodeApplied(applied, mark));
}

export function statePut(generation: number, subkey: Buffer, payload: Uint8Array): EngineOp {
  return { type: 'put', key: keys.stateKey(generation, subkey), value: frameRecord(subkey, payload) };
}

export function stateOp(generation: number, write: StateWrite): EngineOp {
  switch (write.kind) {
    case 'putRevision':
      return revisionOp(generation, write);
    case 'deleteRevision':
      return { type: 'del', key: keys.stateKey(generation, keys.revisionSubkey(write.revision)) };
    case 'compacted':
      return statePut(generation, keys.compactedSubkey, codec.encodeNumber(write.revision));
    case 'member':
      return statePut(generation, keys.memberSubkey(write.member.id), codec.encodeMember(write.member));
    case 'putLease':
      return statePut(generation, keys.leaseSubkey(write.lease.id), codec.encodeLease(write.lease));
    case 'deleteLease':
      return { type: 'del', key: keys.stateKey(generation, keys.leaseSubkey(write.id)) };
    case 'sessionClock':
      return statePut(generation, keys.sessionClockSubkey, encodeSessionClock(write.clock));
    case 'putSession':
      return statePut(generation, keys.sessionSubkey(write.session.id), encodeSession(write.session));
    case 'deleteSession':
      return { type: 'del', key: keys.stateKey(generation, keys.sessionSubkey(write.id)) };
    case 'putReply':
      return statePut(
        generation,
        keys.replySubkey(write.reply.session, write.reply.sequence),
        encodeReply(write.reply),
      );
    case 'deleteReply':
      return { type: 'del', key: keys.stateKey(generation, keys.replySubkey(write.session, write.sequence)) };
    case 'grantClock':
      return statePut(generation, keys.grantClockSubkey, encodeGrantClock(write.clock));
    case 'putGrant':
      return statePut(generation, keys.grantSubkey(write.entry.place), encodeGrant(write.entry));
    case 'deleteGrant':
      return { type: 'del', key: keys.stateKey(generation, keys.grantSubkey(write.place)) };
    case 'authSettings':
      return statePut(generation, keys.authSettingsSubkey, encodeAuthSettings(write.settings));
    case 'putUser':
      return statePut(generation, keys.userSubkey(write.user.name), encodeUser(write.user));
    case 'deleteUser':
      return { type: 'del', key: keys.stateKey(generation, keys.userSubkey(write.name)) };
    case 'putRole':
      return statePut(generation, keys.roleSubkey(write.role.name), encodeRole(write.role));
    case 'deleteRole':
      return { type: 'del', key: keys.stateKey(generation, keys.roleSubkey(write.name)) };
    case 'putAlarm':
      return statePut(generation, subkeyOfAlarm(write.alarm), encodeAlarm(write.alarm));
    case 'deleteAlarm':
      return { type: 'del', key: keys.stateKey(generation, subkeyOfAlarm(write.alarm)) };
  }
}

function revisionOp(generation: number, write: PutRevision): EngineOp {
  writer.begin(keys.REVISION_KEY_BYTES + CRC_BYTES + revisionSizeMax(write));
  keys.writeRevisionKey(writer, generation, write.revision);
  const key = writer.take();
  writer.uint32BE(0);
  writeRevision(writer, write);
  return { type: 'put', key, value: sealRecord(keys.stateSubkey(key), writer.take()) };
}
