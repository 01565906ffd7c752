/** Tests the initial state of a cluster that is restored from a backup. */
import { describe, expect, it, vi } from 'vitest';
import type { StateMachine } from '../../../../server/state/state-machine.ts';
import { compactedSubkey, stateKey, stateTable, tableOf } from '../../../../server/storage/codec/keys.ts';
import { MemoryBinding } from '../../../../server/storage/engine/memory-engine.ts';
import { MemoryIdentityFile, readIdentity, writeIdentity } from '../../../../server/storage/data-dir/identity.ts';
import type { LeafElement } from '../../../../server/storage/etcd-snapshot/bolt-page.ts';
import {
  leaseElement,
  revisionElement,
  revisionKey,
  settingElement,
} from '../../../../server/storage/etcd-snapshot/etcd-records.ts';
import { appliedElement, ownElement } from '../../../../server/storage/etcd-snapshot/own-state.ts';
import { RESTORED_RECORDS_MAX } from '../../../../server/storage/etcd-snapshot/restored-state.ts';
import { range } from '../../state/commands.ts';
import { applied, kv } from '../member-kit.ts';
import { CrashDisk } from '../crash-disk.ts';
import { backupOf, restoredFrom } from './backup-kit.ts';

const put = (main: number, key: string): LeafElement =>
  revisionElement({ revision: { main, sub: 0 }, tombstone: false, kv: kv(key, 'v', main) });
const del = (main: number, key: string): LeafElement =>
  revisionElement({ revision: { main, sub: 0 }, tombstone: true, kv: kv(key, '', main) });
const compacted = (finished: number, scheduled = finished): readonly LeafElement[] => [
  settingElement('finishedCompactRev', revisionKey({ main: finished, sub: 0 })),
  settingElement('scheduledCompactRev', revisionKey({ main: scheduled, sub: 0 })),
];

function keysOf(machine: StateMachine): readonly string[] {
  const opened = machine.openRange(range('\0', '\0'));
  return opened.ok ? opened.cursor.result().kvs.map(({ key }) => key) : [];
}

it.each(['lease', 'authUsers', 'authRoles'])(
  'restore fails with TOO_LARGE if the bbolt bucket %s of the backup has over 4 million records',
  async (name) => {
    const backup = await backupOf({ key: [put(2, 'a')] });
    const page = Array.from({ length: 1_000 }, () => ({ key: Buffer.alloc(8), value: Buffer.alloc(0) }));
    const entries = backup.entries.bind(backup);
    vi.spyOn(backup, 'entries').mockImplementation(function* (bucket) {
      if (bucket !== name) yield* entries(bucket);
      else for (let count = 0; count <= RESTORED_RECORDS_MAX; count += page.length) yield page;
    });
    const message = expect.stringContaining(`"${name}" has 4001000 records, at most 4000000`);
    await expect(restoredFrom(backup)).rejects.toMatchObject({ code: 'TOO_LARGE', message });
  },
);

describe('a deleted key in a restored backup', () => {
  it('stays deleted if compaction had not yet removed its older versions', async () => {
    const backup = await backupOf({ key: [put(2, 'a'), del(3, 'a'), put(4, 'b')], meta: compacted(4) });
    expect(keysOf((await restoredFrom(backup, { bumpRevision: 0 })).machine)).toEqual(['b']);
    expect(keysOf((await restoredFrom(backup)).machine)).toEqual(['b']);
  });

  it('stays deleted if only its tombstone remains', async () => {
    const backup = await backupOf({ key: [del(3, 'a'), put(4, 'b'), del(5, 'c')], meta: compacted(2, 4) });
    expect(keysOf((await restoredFrom(backup, { bumpRevision: 0 })).machine)).toEqual(['b']);
  });
});

it('restore writes metadata after the keys, so that no SSTable has a key range that overlaps all others', async () => {
  const lease = leaseElement({ id: 5n, ttlMs: 60_000, remainingMs: 60_000, grantedIndex: 3 });
  const backup = await backupOf({ key: [put(2, 'a'), put(3, 'b')], lease: [lease], meta: compacted(1) });
  const write = vi.spyOn(MemoryBinding.prototype, 'write');
  const batchesAtFlush: number[] = [];
  const disk = new CrashDisk((step) => {
    if (step === 'flush') batchesAtFlush.push(disk.unflushedBatches);
  });
  await restoredFrom(backup, { bumpRevision: 0, disk });
  const batches = write.mock.calls.map(([ops]) => ops.map(({ key }) => key));
  write.mockRestore();
  const [stateBatches = 0] = batchesAtFlush;
  const state = batches.slice(0, stateBatches).flat();
  const head = batches[stateBatches];
  const tables = state.map(tableOf);
  expect(tables.slice(0, 3)).toEqual([stateTable.revision, stateTable.revision, stateTable.lease]);
  expect(Math.min(...tables)).toBe(stateTable.revision);
  expect(head).toContainEqual(stateKey(1, compactedSubkey));
});

it('restore resets a lease to its full TTL, because it may have been renewed after the backup', async () => {
  const lease = leaseElement({ id: 5n, ttlMs: 3_600_000, remainingMs: 60_000, grantedIndex: 3 });
  const { machine } = await restoredFrom(await backupOf({ key: [put(2, 'a')], lease: [lease] }));
  expect(machine.leases.get(5n)).toMatchObject({ ttlMs: 3_600_000, remainingMs: 0 });
});

it('a restored cluster never reuses fencing tokens or session IDs, even with a small --bump-revision', async () => {
  const backup = await backupOf({
    key: [put(2, 'a')],
    quorate: [
      appliedElement(applied(9, 1, 2)),
      ownElement({ kind: 'sessionClock', clock: { timeMs: 5, lastId: 7 } }),
      ownElement({ kind: 'grantClock', clock: { lastPlace: 8, lastToken: 1_000, changes: 9 } }),
    ],
  });
  for (const bumpRevision of [0, 10]) {
    const { revision, machine } = await restoredFrom(backup, { bumpRevision });
    expect(revision).toBe(2 + bumpRevision);
    expect(machine.grants.clock.lastToken).toBeGreaterThan(1_000_000_000);
    expect(machine.sessions.lastId).toBeGreaterThan(1_000_000_000);
  }
});

it('a year of daily restores keeps fencing tokens far below the safe integer limit', async () => {
  let grants = { lastPlace: 1, lastToken: 1, changes: 1 };
  const first = Date.UTC(2027, 0);
  const days = 365;
  for (let day = 0; day < days; day += 1) {
    const backup = await backupOf({
      key: [put(2, 'a')],
      quorate: [appliedElement(applied(9, 1, 2)), ownElement({ kind: 'grantClock', clock: grants })],
    });
    const { machine } = await restoredFrom(backup, { bumpRevision: 0, nowMs: first + day * 86_400_000 });
    expect(machine.grants.clock.lastToken).toBeGreaterThan(grants.lastToken);
    grants = machine.grants.clock;
  }
  expect(grants.lastToken).toBeLessThan(Number.MAX_SAFE_INTEGER / 10);
});

it('each restore increases the revision, even if an earlier restore ran with a clock far in the future', async () => {
  const first = await restoredFrom(await backupOf({ key: [put(2, 'a')] }), { nowMs: Date.UTC(2200, 0) });
  let { revision } = first;
  for (let time = 0; time < 3; time += 1) {
    const backup = await backupOf({ key: [put(revision + 1, 'a')], meta: compacted(revision) });
    const again = await restoredFrom(backup);
    expect(again.revision).toBeGreaterThan(revision + 1);
    ({ revision } = again);
  }
});

describe('restoring an etcd snapshot', () => {
  const skipped = (main: number): LeafElement => ({ key: revisionKey({ main, sub: 0 }), value: new Uint8Array() });

  it('accepts the revision gap left by an earlier --bump-revision, and continues from the last revision', async () => {
    const key = [put(2, 'a'), put(3, 'b'), skipped(1_003), put(1_004, 'c')];
    for (const meta of [[], compacted(0, 1_003), compacted(1_003)]) {
      const { revision, machine } = await restoredFrom(await backupOf({ key, meta }), { bumpRevision: 0 });
      expect([revision, machine.compactedRevision]).toEqual([1_004, 1_003]);
      expect(keysOf(machine)).toEqual(['a', 'b', 'c']);
    }
    const last = await restoredFrom(await backupOf({ key: key.slice(0, 3) }), { bumpRevision: 0 });
    expect([last.revision, keysOf(last.machine)]).toEqual([1_003, ['a', 'b']]);
  });

  it('rejects a gap in the revisions', async () => {
    const backup = await backupOf({ key: [put(2, 'a'), put(4, 'b')] });
    await expect(restoredFrom(backup)).rejects.toThrow('revision 4.0 comes after 2.0');
  });

  it('rejects a key with an impossible version or create revision', async () => {
    const kvs = [{ version: 0 }, { createRevision: 0 }, { createRevision: 3 }];
    for (const wrong of kvs) {
      const element = revisionElement({
        revision: { main: 2, sub: 0 },
        tombstone: false,
        kv: { ...kv('a', 'v', 2), ...wrong },
      });
      await expect(restoredFrom(await backupOf({ key: [element] }))).rejects.toMatchObject({ code: 'DAMAGED' });
    }
  });

  it("records a restore of etcd's data as a recovery, but not an import", async () => {
    const backup = await backupOf({ key: [put(2, 'a')] });
    expect((await restoredFrom(backup, { bumpRevision: 10 })).machine.recoveryRevision).toBe(12);
    expect((await restoredFrom(backup, { bumpRevision: 10, isImport: true })).machine.recoveryRevision).toBe(0);
  });

  it('keeps a key whose lease is missing, and warns', async () => {
    const onLease = revisionElement({
      revision: { main: 2, sub: 0 },
      tombstone: false,
      kv: { ...kv('a', 'v', 2), lease: 5n },
    });
    const { machine, warnings } = await restoredFrom(await backupOf({ key: [onLease] }));
    expect(keysOf(machine)).toEqual(['a']);
    expect(warnings).toEqual([expect.stringContaining('1 keys name leases that the backup does not have')]);
  });
});

it('a concurrent second restore into the same directory fails with LOCKED', async () => {
  const backup = await backupOf({ key: [put(2, 'a')] });
  const identityFile = new MemoryIdentityFile();
  const clear = vi.fn<() => Promise<void>>(() => Promise.resolve());
  let second: Promise<unknown> | undefined;
  const beforeWrite = async (): Promise<void> => {
    second ??= restoredFrom(backup, { disk, identityFile, clear }).catch((error: unknown) => error);
    await second;
  };
  const disk = new CrashDisk(beforeWrite);
  expect(keysOf((await restoredFrom(backup, { disk, identityFile, clear })).machine)).toEqual(['a']);
  expect(await second).toMatchObject({ code: 'LOCKED' });
  expect(clear).toHaveBeenCalledTimes(1);
});

it('a restore fails with IN_USE if another restore overwrites its identity file', async () => {
  const identityFile = new MemoryIdentityFile();
  const other = { clusterId: 8n, memberId: 9n, bootstrapDisks: new Map(), isAlone: false } as const;
  const disk = new CrashDisk(() => writeIdentity(identityFile, { ...other, phase: 'restoring' }));
  const restoring = restoredFrom(await backupOf({ key: [put(2, 'a')] }), { disk, identityFile });
  await expect(restoring).rejects.toMatchObject({ code: 'IN_USE' });
  expect(await readIdentity(identityFile)).toMatchObject({ memberId: 9n, phase: 'restoring' });
});
