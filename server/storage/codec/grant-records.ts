/** Decodes stored grant records, and checks that each record matches the key that it is stored under. */
import type { GrantRecord } from '../../state/grant/grant-table.js';
import { decodeStored } from './codec.js';
import { decodeGrant, decodeGrantClock } from './grant-codec.js';
import { grantClockSubkey, grantSubkey, stateTable } from './keys.js';
import { openRecord } from './record.js';
import { StorageCorruptionError } from '../storage-errors.js';

export function isGrantTable(table: number | undefined): boolean {
  return table === stateTable.grantClock || table === stateTable.grant;
}

export function decodeGrantRecord(subkey: Buffer, record: Buffer): GrantRecord {
  const what = `the grant record ${subkey.toString('hex')}`;
  const payload = openRecord(subkey, record, what);
  const decoded = decodeStored((bytes) => decodeAt(subkey, bytes), payload, what);
  const expected = decoded.kind === 'grantClock' ? grantClockSubkey : grantSubkey(decoded.entry.place);
  if (subkey.equals(expected)) return decoded;
  throw new StorageCorruptionError(`${what} is corrupt: it is stored under the wrong key`);
}

function decodeAt(subkey: Buffer, payload: Buffer): GrantRecord {
  switch (subkey[0]) {
    case stateTable.grantClock:
      return { kind: 'grantClock', clock: decodeGrantClock(payload) };
    case stateTable.grant:
      return { kind: 'putGrant', entry: decodeGrant(payload) };
    default:
      throw new RangeError('it is stored under an unknown key');
  }
}
