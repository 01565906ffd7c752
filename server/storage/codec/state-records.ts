/** Decodes stored client session, lock and auth records, and checks that each matches the key it is stored under. */
import type { GrantRecord } from '../../state/grant/grant-table.js';
import type { AuthRecord } from '../../state/model/auth-records.js';
import type { SessionRecord } from '../../state/session/session-table.js';
import { decodeAuthSettings, decodeRole, decodeUser } from './auth-codec.js';
import { decodeKeyed } from './codec.js';
import { decodeGrant, decodeGrantClock } from './grant-codec.js';
import {
  authSettingsSubkey,
  grantClockSubkey,
  grantSubkey,
  replySubkey,
  roleSubkey,
  sessionClockSubkey,
  sessionSubkey,
  stateTable,
  userSubkey,
} from './keys.js';
import { decodeReply, decodeSession, decodeSessionClock } from './session-codec.js';

export function isSessionTable(table: number | undefined): boolean {
  return table === stateTable.sessionClock || table === stateTable.session || table === stateTable.reply;
}

export function decodeSessionRecord(subkey: Buffer, record: Buffer): SessionRecord {
  return decodeKeyed('session record', subkey, record, decodeSessionPayload, subkeyOfSessionRecord);
}

function decodeSessionPayload(payload: Buffer, table: number | undefined): SessionRecord {
  switch (table) {
    case stateTable.sessionClock:
      return { kind: 'sessionClock', clock: decodeSessionClock(payload) };
    case stateTable.session:
      return { kind: 'putSession', session: decodeSession(payload) };
    case stateTable.reply:
      return { kind: 'putReply', reply: decodeReply(payload) };
    default:
      throw new RangeError('it is stored under an unknown key');
  }
}

function subkeyOfSessionRecord(record: SessionRecord): Buffer {
  if (record.kind === 'sessionClock') return sessionClockSubkey;
  if (record.kind === 'putSession') return sessionSubkey(record.session.id);
  return replySubkey(record.reply.session, record.reply.sequence);
}

export function isGrantTable(table: number | undefined): boolean {
  return table === stateTable.grantClock || table === stateTable.grant;
}

export function decodeGrantRecord(subkey: Buffer, record: Buffer): GrantRecord {
  return decodeKeyed('grant record', subkey, record, decodeGrantPayload, subkeyOfGrantRecord);
}

function decodeGrantPayload(payload: Buffer, table: number | undefined): GrantRecord {
  switch (table) {
    case stateTable.grantClock:
      return { kind: 'grantClock', clock: decodeGrantClock(payload) };
    case stateTable.grant:
      return { kind: 'putGrant', entry: decodeGrant(payload) };
    default:
      throw new RangeError('it is stored under an unknown key');
  }
}

function subkeyOfGrantRecord(record: GrantRecord): Buffer {
  return record.kind === 'grantClock' ? grantClockSubkey : grantSubkey(record.entry.place);
}

export function isAuthTable(table: number | undefined): boolean {
  return table === stateTable.authSettings || table === stateTable.user || table === stateTable.role;
}

export function decodeAuthRecord(subkey: Buffer, record: Buffer): AuthRecord {
  return decodeKeyed('auth record', subkey, record, decodeAuthPayload, subkeyOfAuthRecord);
}

function decodeAuthPayload(payload: Buffer, table: number | undefined): AuthRecord {
  switch (table) {
    case stateTable.authSettings:
      return { kind: 'authSettings', settings: decodeAuthSettings(payload) };
    case stateTable.user:
      return { kind: 'putUser', user: decodeUser(payload) };
    case stateTable.role:
      return { kind: 'putRole', role: decodeRole(payload) };
    default:
      throw new RangeError('it is stored under an unknown key');
  }
}

function subkeyOfAuthRecord(record: AuthRecord): Buffer {
  if (record.kind === 'authSettings') return authSettingsSubkey;
  return record.kind === 'putUser' ? userSubkey(record.user.name) : roleSubkey(record.role.name);
}
