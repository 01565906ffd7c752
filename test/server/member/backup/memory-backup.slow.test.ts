/** The backup of a member whose data directory is damaged. */
import { expect, it, vi } from 'vitest';
import { HeapAccount } from '../../../../server/lib/heap-account.ts';
import { openMemoryBackup } from '../../../../server/member/backup/memory-backup.ts';
import { Requests } from '../../../../server/member/requests.ts';
import type { AuthChange, Command } from '../../../../server/state/model/command.ts';
import { MemoryBinding } from '../../../../server/storage/engine/memory-engine.ts';
import type { BackupReader, StateRecords } from '../../../../server/storage/member-store.ts';
import { NodeCluster } from '../../node/node-cluster.ts';
import { compact, del, put, txn } from '../../node/requests.ts';
import { grant, revoke, sessionOpen } from '../../state/commands.ts';
import { acquire, release } from '../../state/grant-commands.ts';
import { readerOf, restoredFrom } from '../../storage/etcd-snapshot/backup-kit.ts';

const TTL_MS = 600_000;

async function start() {
  const cluster = new NodeCluster(1);
  await cluster.startAll();
  const member = await cluster.untilLeader();
  const requests = new Requests({ node: member.node, clock: member.process, clusterId: 1n });
  const propose = async (...commands: readonly Command[]): Promise<void> => {
    for (const command of commands) await cluster.run(requests.proposeForHeader(command, undefined));
  };
  const fileOf = async (opening: Promise<BackupReader>): Promise<Buffer> => cluster.run(readAll(opening));
  return { cluster, member, propose, fileOf };
}

async function readAll(opening: Promise<BackupReader>): Promise<Buffer> {
  const reader = await opening;
  const pieces: Buffer[] = [];
  try {
    for await (const piece of reader.pieces) pieces.push(piece);
  } finally {
    await reader.close();
  }
  return Buffer.concat(pieces);
}

/** Restores a backup, and returns every record of the new member. Memory does not have the cause of a deletion. */
async function restoredRecords(file: Buffer) {
  const { store } = await restoredFrom(readerOf(file), { bumpRevision: 0 });
  const records: StateRecords = await store.openState();
  const all = async <T>(next: () => Promise<readonly T[]>): Promise<T[]> => {
    const found: T[] = [];
    for (let more = await next(); more.length > 0; more = await next()) found.push(...more);
    return found;
  };
  return {
    applied: records.applied,
    compactedRevision: records.compactedRevision,
    revisions: (await all(() => records.nextRevisions(500))).map((version) => ({ ...version, cause: undefined })),
    leases: await all(() => records.nextLeases(500)),
    sessions: await all(() => records.nextSessions(500)),
    grants: await all(() => records.nextGrants(500)),
    auth: await all(() => records.nextAuth(500)),
  };
}

/** Writes `count` keys in an order that differs from their key order. */
function manyKeys(count: number, value: string): Command[] {
  const puts = Array.from({ length: count }, (_, index) => put(`k${(index * 7) % count}`, value));
  return Array.from({ length: count / 100 }, () => txn({ success: puts.splice(0, 100) }));
}

const authChanges: readonly AuthChange[] = [
  { kind: 'addUser', name: 'alice', password: 'hash' },
  { kind: 'addRole', name: 'reader' },
  { kind: 'grantPermission', role: 'reader', permission: { right: 'read', key: 'a', rangeEnd: 'b' } },
  { kind: 'grantRole', user: 'alice', role: 'reader' },
];

const everyKind: readonly Command[] = [
  ...[5n, -3n, 2n].map((id) => grant(id, TTL_MS)),
  sessionOpen('client'),
  ...authChanges.map((change): Command => ({ kind: 'changeAuth', change })),
  acquire('holder', 5n, { names: ['lock'] }),
  acquire('waiter', 2n, { names: ['lock'] }),
  acquire('lost', 2n, { names: ['delayed'], lockDelayMs: 60_000 }),
  { kind: 'grantForce', name: 'delayed', token: 2 },
  acquire('released', 2n, { names: ['free'] }),
  release('released'),
  put('leased', 'v', { lease: 5n }),
  put('updated', '1'),
  put('updated', '2'),
  put('deleted', 'v'),
  del('deleted'),
  put('last', 'v'),
  txn({ success: [put('z', ''), del('last'), put('a', '\xff\0')] }),
];

it('a backup from memory reads no disk, and restores as a backup after a compaction does', async () => {
  const { cluster, member, propose, fileOf } = await start();
  await propose(...everyKind);
  cluster.damaged.add(1n);
  const reads = [vi.spyOn(MemoryBinding.prototype, 'iterate'), vi.spyOn(MemoryBinding.prototype, 'getMany')];
  const opening = member.kv.admin.openBackup();
  const fromMemory = await fileOf(opening);
  expect(await opening).toMatchObject({ isFromMemory: true, revision: member.node.machine.revision });
  for (const read of reads) expect(read).not.toHaveBeenCalled();
  vi.restoreAllMocks();

  cluster.damaged.clear();
  await cluster.run(member.kv.compact(compact(member.node.machine.revision), true));
  const expected = await restoredRecords(await fileOf(member.kv.admin.openBackup()));
  expect(expected.grants).toHaveLength(3);
  expect(await restoredRecords(fromMemory)).toEqual(expected);
});

it('a backup from memory of an empty store restores', async () => {
  const { cluster, member, fileOf } = await start();
  cluster.damaged.add(1n);
  const restored = await restoredRecords(await fileOf(member.kv.admin.openBackup()));
  expect(restored).toMatchObject({ applied: { revision: 1 }, revisions: [] });
});

it('a backup from memory has the state at its start, whatever is written and compacted meanwhile', async () => {
  const { cluster, member, propose, fileOf } = await start();
  const { node } = member;
  await propose(...manyKeys(5_000, 'old'), ...everyKind);
  await cluster.run(member.kv.compact(compact(node.machine.revision), true));
  const expected = await restoredRecords(await fileOf(member.kv.admin.openBackup()));

  // The backup stops after its first run of keys, until the writes are applied.
  const paused: (() => void)[] = [];
  const defer = vi.fn<(resume: () => void) => void>((resume) => void paused.push(resume));
  const heap = new HeapAccount();
  const opening = openMemoryBackup({ node, clock: { defer }, heap, store: member.store });
  await propose(...manyKeys(5_000, 'new'), put('updated', '3'), put('updated', '4'), put('last', 'again'));
  await propose(del('k9', 'l'), put('new', 'v'), revoke(5n), grant(9n, TTL_MS));
  await propose({ kind: 'changeAuth', change: { kind: 'deleteUser', name: 'alice' } }, compact(node.machine.revision));
  await cluster.quiet();
  defer.mockImplementation(queueMicrotask);
  for (const resume of paused) resume();

  expect(await restoredRecords(await fileOf(opening))).toEqual(expected);
  expect(heap.reservedBytes).toBe(0);
  await cluster.run(node.compacted(node.machine.compactedRevision));
});

it('a backup from memory fails and frees its data if the values that writes replace would fill the heap', async () => {
  const { member, propose, fileOf } = await start();
  await propose(...manyKeys(2_000, 'v'.repeat(1_000)));
  const heap = new HeapAccount(128 * 2 ** 20);
  heap.track(() => ({ heapBytes: heap.limitBytes, deletableKeys: 0 }));
  const open = () =>
    openMemoryBackup({ node: member.node, clock: { defer: queueMicrotask }, heap, store: member.store });
  const backup = await open();
  await propose(...manyKeys(2_000, 'new'));
  expect(heap.reservedBytes).toBe(0);
  await expect(fileOf(Promise.resolve(backup))).rejects.toMatchObject({ code: 'TOO_MANY_REQUESTS' });
  expect((await restoredRecords(await fileOf(open()))).revisions).toHaveLength(2_000);
});

it('a backup from memory fails if a snapshot replaces the state', async () => {
  const cluster = new NodeCluster(3, { snapshotCount: 5, snapshotCatchUpEntries: 1 });
  await cluster.startAll();
  const leader = await cluster.untilLeader();
  await cluster.run(leader.kv.put(put('k', 'v')));
  const { node, kv } = cluster.followers()[0] ?? expect.unreachable();
  cluster.damaged.add(node.id);
  const backup = await cluster.run(kv.admin.openBackup());
  const { machine } = node;
  cluster.isolate(node.id);
  for (let count = 0; count < 30; count += 1) await cluster.run(leader.kv.put(put('k', 'v')));
  await cluster.clock.advance(3_000);
  await cluster.run(leader.node.trimTail());
  await cluster.clock.advance(1_000);
  cluster.heal();
  await cluster.until(() => node.machine !== machine);
  await expect(cluster.run(readAll(Promise.resolve(backup)))).rejects.toMatchObject({ code: 'LEADER_CHANGED' });
});
