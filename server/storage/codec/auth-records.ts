/** Decodes stored auth records, and checks that each record matches the key that it is stored under. */
import type { AuthRecord } from '../../state/model/auth-records.js';
import { StorageCorruptionError } from '../storage-errors.js';
import { decodeAuthSettings, decodeRole, decodeUser } from './auth-codec.js';
import { decodeStored } from './codec.js';
import { authSettingsSubkey, roleSubkey, stateTable, userSubkey } from './keys.js';
import { openRecord } from './record.js';

export function isAuthTable(table: number | undefined): boolean {
  return table === stateTable.authSettings || table === stateTable.user || table === stateTable.role;
}

export function decodeAuthRecord(subkey: Buffer, record: Buffer): AuthRecord {
  const what = `the auth record ${subkey.toString('hex')}`;
  const payload = openRecord(subkey, record, what);
  const decoded = decodeStored((bytes) => decodeAt(subkey, bytes), payload, what);
  if (subkey.equals(subkeyOf(decoded))) return decoded;
  throw new StorageCorruptionError(`${what} is corrupt: it is stored under the wrong key`);
}

function decodeAt(subkey: Buffer, payload: Buffer): AuthRecord {
  switch (subkey[0]) {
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

function subkeyOf(record: AuthRecord): Buffer {
  switch (record.kind) {
    case 'authSettings':
      return authSettingsSubkey;
    case 'putUser':
      return userSubkey(record.user.name);
    case 'putRole':
      return roleSubkey(record.role.name);
  }
}
