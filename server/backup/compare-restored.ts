/** Reads restored data back from the engine, as a starting member does, and compares it with the backup. */
import { isDeepStrictEqual } from 'node:util';
import { FatalError } from '../host/exit-codes.ts';
import type { AuthRecord } from '../state/model/auth-records.ts';
import { stateRange } from '../storage/codec/keys.ts';
import type { Engine } from '../storage/engine/engine.ts';
import type { LeafElement } from '../storage/etcd-snapshot/bolt-page.ts';
import type { BoltReader } from '../storage/etcd-snapshot/bolt-reader.ts';
import { leaseFrom, revisionFrom, roleFrom, userFrom } from '../storage/etcd-snapshot/etcd-records.ts';
import { FIRST_GENERATION } from '../storage/first-state.ts';
import type { StateRecords, StoredRevision } from '../storage/member-store.ts';
import { StateScan } from '../storage/state-scan.ts';

const SLICE_RECORDS = 256;

/** Returns a summary of what was compared. Rejects with FatalError at the first difference. */
export async function compareRestored(backup: BoltReader, engine: Engine): Promise<string> {
  const iterator = engine.iterate(stateRange(FIRST_GENERATION));
  const state = await StateScan.open({ iterator, upTo: Number.MAX_SAFE_INTEGER });
  try {
    const revisions = await compareRevisions(backup, state);
    const storedLeases = await allOf((most) => state.nextLeases(most));
    const leases = compare(
      'lease',
      new Map(storedLeases.map(({ id, ttlMs }) => [id, ttlMs])),
      Array.from(elementsOf(backup, 'lease'), (element) => leaseFrom(element, 0)).map(({ id, ttlMs }) => [id, ttlMs]),
    );
    await allOf((most) => state.nextSessions(most));
    await allOf((most) => state.nextGrants(most));
    const auth = compareAuth(backup, await allOf((most) => state.nextAuth(most)));
    return `compared with the snapshot, all equal: ${revisions} key revisions, ${leases} leases, ${auth}`;
  } finally {
    await state.close();
  }
}

async function compareRevisions(backup: BoltReader, state: StateRecords): Promise<number> {
  const saved = revisionsOf(backup);
  let count = 0;
  for (;;) {
    const slice = await state.nextRevisions(SLICE_RECORDS);
    if (slice.length === 0) break;
    for (const stored of slice) {
      const next = saved.next();
      if (next.done === true || !isSameRevision(next.value, stored)) throw differs(`revision ${stored.revision.main}`);
    }
    count += slice.length;
  }
  const rest = saved.next();
  if (rest.done !== true) throw differs(`revision ${rest.value.revision.main}`);
  return count;
}

/** The stored key may have no lease: a restore detaches keys from missing or full leases, and reports that itself. */
function isSameRevision(saved: StoredRevision, stored: StoredRevision): boolean {
  const fields = ['key', 'value', 'createRevision', 'modRevision', 'version'] as const;
  return (
    saved.revision.sub === stored.revision.sub &&
    saved.tombstone === stored.tombstone &&
    fields.every((field) => saved.kv[field] === stored.kv[field]) &&
    (stored.kv.lease === saved.kv.lease || stored.kv.lease === 0n)
  );
}

function compareAuth(backup: BoltReader, records: readonly AuthRecord[]): string {
  const storedUsers = records.flatMap((record) => (record.kind === 'putUser' ? [record.user] : []));
  const users = compare(
    'user',
    new Map(storedUsers.map((user) => [user.name, { ...user, id: 0, login: 0 }])),
    Array.from(elementsOf(backup, 'authUsers'), (element) => userFrom(element, 0, 0)).map((user) => [user.name, user]),
  );
  const storedRoles = records.flatMap((record) => (record.kind === 'putRole' ? [record.role] : []));
  const roles = compare(
    'role',
    new Map(storedRoles.map((role) => [role.name, role])),
    Array.from(elementsOf(backup, 'authRoles'), roleFrom).map((role) => [role.name, role]),
  );
  return `${users} users, ${roles} roles`;
}

function compare<K extends string | bigint, V>(
  kind: string,
  stored: ReadonlyMap<K, V>,
  saved: readonly (readonly [K, V])[],
): number {
  for (const [key, value] of saved) if (!isDeepStrictEqual(stored.get(key), value)) throw differs(`${kind} ${key}`);
  if (stored.size !== saved.length) throw differs(`the number of ${kind}s`);
  return saved.length;
}

function* revisionsOf(backup: BoltReader): Generator<StoredRevision> {
  for (const element of elementsOf(backup, 'key')) {
    const { stored } = revisionFrom(element);
    if (stored !== undefined) yield stored;
  }
}

function* elementsOf(backup: BoltReader, bucket: string): Generator<LeafElement<Buffer>> {
  for (const elements of backup.entries(bucket)) yield* elements;
}

async function allOf<T>(next: (most: number) => Promise<readonly T[]>): Promise<readonly T[]> {
  const all: T[] = [];
  for (let slice = await next(SLICE_RECORDS); slice.length > 0; slice = await next(SLICE_RECORDS)) all.push(...slice);
  return all;
}

function differs(what: string): FatalError {
  return new FatalError('stateDiffers', `the imported data differs from the snapshot in ${what}, and was deleted`);
}
