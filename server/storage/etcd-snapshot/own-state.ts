/**
 * Stores the records that etcd has no equivalent for, such as held locks, in an extra bucket of the backup. etcd
 * ignores that bucket, so both systems can restore the same file.
 */
import type { GrantRecord } from '../../state/grant/grant-table.ts';
import type { UserRecord } from '../../state/model/auth-records.ts';
import type { SessionRecord } from '../../state/session/session-table.ts';
import { decodeApplied, decodeRecord, encodeApplied } from '../codec/codec.ts';
import { appliedSubkey, stateSubkey, stateTable } from '../codec/keys.ts';
import { stateOp, statePut } from '../codec/record-ops.ts';
import { decodeAuthRecord, decodeGrantRecord, decodeSessionRecord, isGrantTable } from '../codec/state-records.ts';
import type { EngineOp } from '../engine/engine.ts';
import type { AppliedPoint } from '../member-store.ts';
import { type BoltReader, readAs } from './bolt-reader.ts';
import type { LeafElement } from './bolt-page.ts';

export const OWN_BUCKET = 'quorate';

/**
 * Returns the first entry of Quorate's own bucket in a backup: the last applied log position. The bucket's other
 * entries describe the state at that position.
 */
export function appliedElement(applied: AppliedPoint): LeafElement {
  return elementOf(statePut(0, appliedSubkey, encodeApplied(applied)));
}

export function ownElement(record: GrantRecord | SessionRecord): LeafElement {
  return elementOf(stateOp(0, record));
}

/** Records a user's ID, by which expiring locks refer to the user, and which etcd's record of the user lacks. */
export function userIdElement(user: UserRecord): LeafElement {
  return elementOf(stateOp(0, { kind: 'putUser', user: { ...user, password: '', roles: [] } }));
}

/** Returns the IDs that `userIdElement` has recorded, by user name. */
export function formerUserIds(backup: BoltReader): ReadonlyMap<string, number> {
  const ids = new Map<string, number>();
  for (const elements of backup.entries(OWN_BUCKET)) {
    for (const element of elements.filter(({ key }) => key[0] === stateTable.user)) {
      const record = readAs(OWN_BUCKET, element, () => decodeAuthRecord(element.key, element.value));
      if (record.kind === 'putUser') ids.set(record.user.name, record.user.id);
    }
  }
  return ids;
}

function elementOf(op: EngineOp): LeafElement {
  return { key: stateSubkey(op.key), value: op.type === 'put' ? op.value : new Uint8Array() };
}

export type OwnRecord =
  | { readonly kind: 'applied'; readonly applied: AppliedPoint }
  | Extract<SessionRecord, { readonly kind: 'sessionClock' }>
  | GrantRecord;

/** Yields the records of Quorate's bucket in key order, except user IDs. A backup that etcd created has none. */
export function* ownRecords(backup: BoltReader): Generator<OwnRecord> {
  for (const elements of backup.entries(OWN_BUCKET)) {
    for (const element of elements) {
      const record = readAs(OWN_BUCKET, element, () => ownRecord(element.key, element.value));
      if (record !== undefined) yield record;
    }
  }
}

/** Decodes a record of Quorate's bucket. Returns undefined for a later release's record, which is safe to ignore. */
function ownRecord(subkey: Buffer, record: Buffer): OwnRecord | undefined {
  if (subkey.equals(appliedSubkey)) {
    return { kind: 'applied', applied: decodeRecord(decodeApplied, subkey, record, 'the applied point') };
  }
  if (isGrantTable(subkey[0])) return decodeGrantRecord(subkey, record);
  if (subkey[0] !== stateTable.sessionClock) return undefined;
  const decoded = decodeSessionRecord(subkey, record);
  return decoded.kind === 'sessionClock' ? decoded : undefined;
}
