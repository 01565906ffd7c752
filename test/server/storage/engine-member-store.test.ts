/** Tests that the member store loads after a restart what it saved before. */
import { beforeEach, describe, expect, test } from 'vitest';
import { rebuildState } from '../../../server/node/apply/rebuild.ts';
import type { StateWrite } from '../../../server/state/model/result.ts';
import { MemoryIdentityFile } from '../../../server/storage/data-dir/identity.ts';
import type { LoadedMember, MemberStore } from '../../../server/storage/member-store.ts';
import { CrashDisk } from './crash-disk.ts';
import {
  applied,
  CLUSTER,
  CONF,
  dumpState,
  entries,
  entry,
  failureOf,
  hard,
  MEMBER,
  MEMBERS,
  meta,
  openStore,
  putRevision,
  session,
  sessionReply,
  stateUpTo,
  tombstone,
} from './member-kit.ts';

let disk: CrashDisk;
let identityFile: MemoryIdentityFile;
let store: MemberStore;
let loaded: LoadedMember;

beforeEach(async () => {
  disk = new CrashDisk();
  identityFile = new MemoryIdentityFile();
  await start();
});

async function start(): Promise<void> {
  store = await openStore(disk.mount(), { identityFile });
  loaded = await store.load();
}

/** Simulates a crash that keeps the first `keepUnflushed` unflushed batches of the state, and reopens the store. */
async function crash(keepUnflushed = Infinity): Promise<void> {
  disk = disk.crash({ keepUnflushed });
  await start();
}

describe("a new MemberStore (a member's on-disk Raft log and state)", () => {
  test('begins with the bootstrap configuration at revision 1 and an empty log', async () => {
    expect(loaded).toEqual({
      clusterId: CLUSTER,
      memberId: MEMBER,
      boot: 1,
      hardState: { term: 0, vote: 0n, commit: 0 },
      logStart: { index: 0, term: 0, conf: CONF },
      entries: [],
      applied: { index: 0, term: 0, conf: CONF, revision: 1, level: 0 },
    });
    const state = await dumpState(await store.openState());
    expect(state).toEqual({
      applied: loaded.applied,
      compactedRevision: -1,
      members: MEMBERS,
      revisions: [],
      leases: [],
      sessions: [],
    });
  });

  test('with a high initial revision treats all earlier revisions as compacted', async () => {
    const first = 2 ** 50;
    store = await openStore(new CrashDisk().mount(), { firstNumber: first });
    const { hardState, logStart, applied: point } = await store.load();
    expect(hardState).toEqual({ term: 0, vote: 0n, commit: 1 });
    expect(logStart).toEqual({ index: 1, term: 0, conf: CONF });
    expect(point).toEqual({ ...logStart, revision: first, level: 0 });
    const machine = await rebuildState(store);
    expect([machine.revision, machine.compactedRevision]).toEqual([first, first]);
    expect(machine.sessions.lastId).toBe(first);
    expect(machine.grants.clock).toEqual({ lastPlace: first, lastToken: first, changes: first });
  });

  test('counts how often it has been opened, across crashes and clean restarts', async () => {
    await crash();
    expect(loaded.boot).toBe(2);
    await store.close();
    await start();
    expect(loaded.boot).toBe(3);
  });
});

describe('the Raft log and hard state on disk', () => {
  test('entries of every kind survive a crash', async () => {
    const log = [
      entry(1, 1),
      { kind: 'noop', index: 2, term: 2, data: Buffer.alloc(0) } as const,
      {
        kind: 'conf',
        index: 3,
        term: 2,
        data: Buffer.from([0, 255]),
        conf: { voters: [1n, 2n], learners: [] },
      } as const,
    ];
    await store.save({ hardState: { term: 2, vote: MEMBER, commit: 1 }, entries: log });
    await crash();
    expect(loaded.entries).toEqual(log);
    expect(loaded.hardState).toEqual({ term: 2, vote: MEMBER, commit: 1 });
  });

  test('new entries replace everything at and after their first index', async () => {
    await store.save({ hardState: hard(1), entries: entries(1, 9, 1) });
    await store.save({ hardState: hard(2), entries: entries(4, 5, 2) });
    await crash();
    expect(loaded.entries).toEqual([...entries(1, 3, 1), ...entries(4, 5, 2)]);
    await store.save({ entries: entries(6, 7, 2) });
    await crash();
    expect(loaded.entries.map(({ index }) => index)).toEqual([1, 2, 3, 4, 5, 6, 7]);
  });

  test('concurrent saves take effect in call order', async () => {
    await Promise.all([
      store.save({ hardState: hard(1), entries: entries(1, 5, 1) }),
      store.save({ hardState: hard(2), entries: entries(2, 2, 2) }),
      store.save({ entries: entries(3, 4, 2) }),
    ]);
    await crash();
    expect(loaded.entries.map(({ index, term }) => [index, term])).toEqual([
      [1, 1],
      [2, 2],
      [3, 2],
      [4, 2],
    ]);
  });

  test('the loaded commit index is at least the applied index', async () => {
    await store.save({ hardState: hard(1, 1), entries: entries(1, 3, 1), state: stateUpTo(0, 3, 1) });
    await crash();
    expect(loaded.hardState).toEqual(hard(1, 3));
  });
});

describe('the on-disk store of the state machine', () => {
  beforeEach(async () => {
    const writes = [putRevision(2), putRevision(3, 0), tombstone(3, 1, 'k2'), putRevision(4, 0, '\0\xff', '\xfe\0')];
    await store.save({ hardState: hard(1, 5), entries: entries(1, 5, 1) });
    await store.save({ state: { writes, applied: applied(5, 1, 4) } });
  });

  test('stores the latest version of each lease', async () => {
    const lease = (id: bigint, remainingMs = 0): StateWrite => ({
      kind: 'putLease',
      lease: { id, ttlMs: 5000, remainingMs, grantedIndex: 4 },
    });
    const writes = [lease(7n), lease(-1n), lease(1n), lease(7n, 300), { kind: 'deleteLease', id: 1n } as const];
    await store.save({ entries: entries(6, 6, 1), state: { writes, applied: applied(6, 1, 4) } });
    await crash();
    const { leases, revisions } = await dumpState(await store.openState());
    expect(revisions).toHaveLength(4);
    expect(leases).toEqual([
      { id: 7n, ttlMs: 5000, remainingMs: 300, grantedIndex: 4 },
      { id: -1n, ttlMs: 5000, remainingMs: 0, grantedIndex: 4 },
    ]);
    // History is read without them.
    const scan = await store.scanRevisions(4);
    expect(await scan.nextRevisions(10)).toHaveLength(4);
    await scan.close();
  });

  test('loads the session expiry clock first, then the sessions, then their cached replies', async () => {
    const lease = { id: 7n, ttlMs: 5000, remainingMs: 0, grantedIndex: 0 };
    const writes: readonly StateWrite[] = [
      sessionReply(2, 1025),
      sessionReply(1, 3),
      { kind: 'putLease', lease },
      session(2),
      session(300),
      session(1),
      { kind: 'sessionClock', clock: { timeMs: 9, lastId: 300 } },
      sessionReply(2, 1),
      sessionReply(2, 7),
      { kind: 'deleteSession', id: 300 },
      { kind: 'deleteReply', session: 2, sequence: 1031 },
    ];
    await store.save({ entries: entries(6, 6, 1), state: { writes, applied: applied(6, 1, 4) } });
    await crash();
    const { leases, sessions } = await dumpState(await store.openState());
    expect(leases).toEqual([lease]);
    const clock = { kind: 'sessionClock', clock: { timeMs: 9, lastId: 300 } };
    expect(sessions).toEqual([clock, session(1), session(2), sessionReply(1, 3), sessionReply(2, 1)]);
  });

  test('survives a crash together with its applied index', async () => {
    await crash();
    expect(loaded.applied).toEqual(applied(5, 1, 4));
    const { revisions } = await dumpState(await store.openState());
    expect(revisions.map(({ revision }) => [revision.main, revision.sub])).toEqual([
      [2, 0],
      [3, 0],
      [3, 1],
      [4, 0],
    ]);
    expect(revisions.map((stored) => stored.tombstone)).toEqual([false, false, true, false]);
    expect(revisions[3]?.kv).toEqual({
      key: '\0\xff',
      value: '\xfe\0',
      createRevision: 4,
      modRevision: 4,
      version: 1,
      lease: 0n,
    });
    expect(revisions[2]?.kv).toMatchObject({ key: 'k2', value: '', modRevision: 3 });
  });

  test('loses unflushed writes and their applied index together in a crash, and keeps the log', async () => {
    await store.reclaim();
    await store.save({ hardState: hard(1, 6), entries: entries(6, 6, 1) });
    await store.save({ state: { writes: [putRevision(5)], applied: applied(6, 1, 5) } });
    await crash(0);
    expect(loaded.applied).toEqual(applied(5, 1, 4));
    expect(loaded.entries.length).toBe(6);
    expect((await dumpState(await store.openState())).revisions.length).toBe(4);
  });

  test('readRevisions returns records in request order, and undefined for missing ones', async () => {
    const found = await store.readRevisions([
      { main: 4, sub: 0 },
      { main: 3, sub: 2 },
      { main: 3, sub: 1 },
    ]);
    expect(found.map((stored) => stored?.kv.key)).toEqual(['\0\xff', undefined, 'k2']);
  });

  test('reads see every save made before them, awaited or not', async () => {
    const log = store.save({ hardState: hard(1, 7), entries: entries(6, 7, 1) });
    const save = store.save({ state: { writes: [putRevision(5)], applied: applied(7, 1, 5) } });
    const [found] = await store.readRevisions([{ main: 5, sub: 0 }]);
    expect(found?.kv.value).toBe('v5.0');
    expect((await dumpState(await store.scanRevisions(5))).revisions.length).toBe(5);
    await Promise.all([log, save]);
  });

  test('scanRevisions reads a point-in-time view up to the given revision', async () => {
    const scan = await store.scanRevisions(3);
    await store.save({
      maintenance: [
        { kind: 'compacted', revision: 3 },
        { kind: 'deleteRevision', revision: { main: 2, sub: 0 } },
      ],
    });
    const before = await dumpState(scan, 1);
    expect(before.revisions.map(({ revision }) => revision.main)).toEqual([2, 3, 3]);
    const after = await dumpState(await store.scanRevisions(3));
    expect(after.revisions.map(({ revision }) => revision.main)).toEqual([3, 3]);
    expect(after.compactedRevision).toBe(3);
    expect((await dumpState(await store.scanRevisions(0))).revisions).toEqual([]);
    expect((await dumpState(await store.scanRevisions(Number.MAX_SAFE_INTEGER))).revisions.length).toBe(3);
  });

  test('scanRevisions starts at the given revision and detects gaps', async () => {
    const places = async (upTo: number, from: number): Promise<string[]> => {
      const { revisions } = await dumpState(await store.scanRevisions(upTo, from), 1);
      return revisions.map(({ revision }) => `${revision.main}.${revision.sub}`);
    };
    expect(await places(4, 1)).toEqual(['2.0', '3.0', '3.1', '4.0']);
    expect(await places(4, 3)).toEqual(['3.0', '3.1', '4.0']);
    expect(await places(3, 3)).toEqual(['3.0', '3.1']);
    expect(await places(3, 4)).toEqual([]);
    await store.save({ maintenance: [{ kind: 'deleteRevision', revision: { main: 3, sub: 0 } }] });
    await expect(places(4, 3)).rejects.toThrow('revision 3 is missing');
    await store.save({ maintenance: [{ kind: 'compacted', revision: 3 }] });
    expect(await places(4, 3)).toEqual(['3.1', '4.0']);
  });

  test('updates the record of one cluster member without changing the others', async () => {
    const member = { id: 1n, name: 'one', peerUrls: ['http://a', 'http://b'], clientUrls: ['http://c'] };
    const writes = [{ kind: 'member', member } as const];
    await store.save({ entries: entries(6, 6, 1), state: { writes, applied: applied(6, 1, 4) } });
    await crash();
    expect((await dumpState(await store.openState())).members).toEqual([member, MEMBERS[1]]);
  });

  test('reports the size of the state and the log', async () => {
    const segments = [...disk.files].filter(([name]) => name.endsWith('.seg'));
    const logBytes = segments.reduce((sum, [, content]) => sum + content.length, 0);
    expect(await store.allocatedBytes()).toBe(disk.table.bytes + logBytes);
  });
});

test("a member's storage invokes a callback when a snapshot or backup reader opens, and another when it closes", async () => {
  let [opened, closed] = [0, 0];
  const snapshotOpened = () => {
    opened += 1;
    return () => void (closed += 1);
  };
  const store = await openStore(new CrashDisk().mount(), { snapshotOpened });
  await store.load();
  await (await store.openState()).close();
  expect(opened).toBe(0);
  const readers = [await store.openSnapshot(), await store.openBackup()];
  expect([opened, closed]).toEqual([2, 0]);
  for (const reader of readers) await reader.close();
  expect([opened, closed]).toEqual([2, 2]);
});

describe('MemberStore.save', () => {
  beforeEach(async () => {
    await store.save({ hardState: { term: 3, vote: 1n, commit: 3 }, entries: entries(1, 5, 3) });
    await store.save({ state: stateUpTo(0, 3, 3) });
  });

  const cases: readonly (readonly [string, Parameters<MemberStore['save']>[0]])[] = [
    ['a gap after the log', { entries: entries(7, 7, 3) }],
    ['entries that are not contiguous', { entries: [entry(6, 3), entry(8, 3)] }],
    ['decreasing entry terms', { hardState: hard(5, 3), entries: [entry(6, 5), entry(7, 4)] }],
    ['an entry newer than the term', { entries: [entry(6, 4)] }],
    ['overwriting applied entries', { hardState: hard(4, 3), entries: [entry(3, 4)] }],
    ['a term that goes back', { hardState: hard(2, 3) }],
    ['a second vote in one term', { hardState: { term: 3, vote: 2n, commit: 3 } }],
    ['a withdrawn vote', { hardState: { term: 3, vote: 0n, commit: 3 } }],
    ['a commit index that goes back', { hardState: { term: 3, vote: 1n, commit: 2 } }],
    ['a commit index beyond the log', { hardState: { term: 3, vote: 1n, commit: 6 } }],
    ['an applied index beyond the log', { state: stateUpTo(3, 6, 3) }],
    ['an applied index that goes back', { state: { writes: [], applied: applied(2, 3) } }],
    ['a trim beyond the applied state', { trimTo: meta(4, 3) }],
  ];

  test.each(cases)('throws InvariantError and writes nothing for %s', async (_, batch) => {
    expect((await failureOf(store.save(batch))).name).toBe('InvariantError');
    await crash();
    expect(loaded.entries).toEqual(entries(1, 5, 3));
    expect(loaded.hardState).toEqual({ term: 3, vote: 1n, commit: 3 });
    expect(loaded.applied.index).toBe(3);
  });
});

test('MemberStore.close waits for pending saves, and later calls fail with CLOSED', async () => {
  const save = store.save({ hardState: hard(1), entries: entries(1, 3, 1) });
  await store.close();
  await save;
  expect(await failureOf(store.save({ hardState: hard(2) }))).toMatchObject({ code: 'CLOSED' });
  expect(await failureOf(store.openState())).toMatchObject({ code: 'CLOSED' });
  await start();
  expect(loaded.entries.length).toBe(3);
});
