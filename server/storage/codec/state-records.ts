/** Decodes stored session, lock, auth and alarm records, and checks that each matches the key it is stored under. */
import type { GrantRecord } from '../../state/grant/grant-table.ts';
import type { AuthRecord } from '../../state/model/auth-records.ts';
import type { Alarm } from '../../state/model/command.ts';
import type { SessionRecord } from '../../state/session/session-table.ts';
import { StorageCorruptionError } from '../storage-errors.ts';
import { decodeAlarm, subkeyOfAlarm } from './alarm-records.ts';
import { decodeAuthSettings, decodeRole, decodeUser } from './auth-codec.ts';
import { decodeRecord } from './codec.ts';
import { decodeGrant, decodeGrantClock } from './grant-codec.ts';
import * as keys from './keys.ts';
import { decodeReply, decodeSession, decodeSessionClock } from './session-codec.ts';

const { stateTable } = keys;

export function isSessionTable(table: number | undefined): boolean {
  return table === stateTable.sessionClock || table === stateTable.session || table === stateTable.reply;
}

export function decodeSessionRecord(subkey: Buffer, record: Buffer): SessionRecord {
  const read = readerOf('session record', subkey, record);
  switch (subkey[0]) {
    case stateTable.sessionClock:
      return { kind: 'sessionClock', clock: read(decodeSessionClock, () => keys.sessionClockSubkey) };
    case stateTable.session:
      return { kind: 'putSession', session: read(decodeSession, ({ id }) => keys.sessionSubkey(id)) };
    default:
      return { kind: 'putReply', reply: read(decodeReply, (reply) => keys.replySubkey(reply.session, reply.sequence)) };
  }
}

export function isGrantTable(table: number | undefined): boolean {
  return table === stateTable.grantClock || table === stateTable.grant;
}

export function decodeGrantRecord(subkey: Buffer, record: Buffer): GrantRecord {
  const read = readerOf('grant record', subkey, record);
  return subkey[0] === stateTable.grantClock
    ? { kind: 'grantClock', clock: read(decodeGrantClock, () => keys.grantClockSubkey) }
    : { kind: 'putGrant', entry: read(decodeGrant, ({ place }) => keys.grantSubkey(place)) };
}

export function isAuthTable(table: number | undefined): boolean {
  return table === stateTable.authSettings || table === stateTable.user || table === stateTable.role;
}

export function decodeAuthRecord(subkey: Buffer, record: Buffer): AuthRecord {
  const read = readerOf('auth record', subkey, record);
  switch (subkey[0]) {
    case stateTable.authSettings:
      return { kind: 'authSettings', settings: read(decodeAuthSettings, () => keys.authSettingsSubkey) };
    case stateTable.user:
      return { kind: 'putUser', user: read(decodeUser, ({ name }) => keys.userSubkey(name)) };
    default:
      return { kind: 'putRole', role: read(decodeRole, ({ name }) => keys.roleSubkey(name)) };
  }
}

export function decodeAlarmRecord(subkey: Buffer, record: Buffer): Alarm {
  return readerOf('alarm', subkey, record)(decodeAlarm, subkeyOfAlarm);
}

/** Returns a function that decodes the record, and throws unless `subkeyOf` derives `subkey` from its content. */
function readerOf(name: string, subkey: Buffer, record: Buffer) {
  const what = `the ${name} ${subkey.toString('hex')}`;
  return <T>(decode: (payload: Buffer) => T, subkeyOf: (decoded: T) => Buffer): T => {
    const decoded = decodeRecord(decode, subkey, record, what);
    if (subkey.equals(subkeyOf(decoded))) return decoded;
    throw new StorageCorruptionError(`${what} is corrupt: it is stored under the wrong key`);
  };
}
