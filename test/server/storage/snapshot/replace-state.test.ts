/**
 * Tests replacing a diverged state with the leader's. The log and the vote are kept, because the cluster relies on
 * them.
 */
import { describe, expect, test } from 'vitest';
import type { Entry, HardState } from '../../../../server/raft/types.ts';
import { MemoryIdentityFile } from '../../../../server/storage/data-dir/identity.ts';
import type { LoadedMember, MemberStore } from '../../../../server/storage/member-store.ts';
import { CrashDisk } from '../crash-disk.ts';
import {
  allChunks,
  dumpMember,
  dumpState,
  entries,
  failureOf,
  hard,
  meta,
  openStore,
  putRevision,
  stateUpTo,
} from '../member-kit.ts';

/** Returns the leader's store, with 40 entries of term 3. */
async function leader(): Promise<MemberStore> {
  const store = await openStore(new CrashDisk().mount(), { memberId: 1n });
  await store.load();
  await store.save({ hardState: hard(3, 40), entries: entries(1, 40, 3), state: stateUpTo(0, 40, 3) });
  return store;
}

interface Diverged {
  readonly loaded: LoadedMember;
  readonly store: MemberStore;
  /** Restarts the member and dumps the data that it loads. */
  readonly again: () => ReturnType<typeof dumpMember>;
}

/** Returns a restarted member that has applied a different value than its peers. */
async function diverged(hardState: HardState, log: readonly Entry[], applied = 3, trimmedTo = 0): Promise<Diverged> {
  const identityFile = new MemoryIdentityFile();
  let disk = new CrashDisk();
  const open = async (): Promise<MemberStore> => openStore(disk.mount(), { identityFile, memberId: 2n });
  const first = await open();
  await first.load();
  const term = log[applied - 1]?.term ?? 0;
  const state = stateUpTo(0, applied, term);
  const wrong = { ...state, writes: [putRevision(2, 0, 'k2', 'wrong'), ...state.writes.slice(1)] };
  await first.save({ hardState, entries: log, state: wrong });
  if (trimmedTo > 0) await first.save({ trimTo: meta(trimmedTo, term) });
  await first.reclaim();
  await first.markDiverged(applied);
  disk = disk.crash();
  const store = await open();
  const loaded = await store.load();
  expect(loaded.divergedIndex).toBe(applied);
  const again = async (): ReturnType<typeof dumpMember> => {
    disk = disk.crash();
    const next = await open();
    return dumpMember(await next.load(), next);
  };
  return { loaded, store, again };
}

async function receive(store: MemberStore, from: MemberStore): Promise<void> {
  const writer = await store.receiveSnapshot();
  for (const chunk of await allChunks(from)) await writer.writeChunk(chunk);
  await writer.finish();
}

const voted = (term: number, commit: number): HardState => ({ term, vote: 2n, commit });

const cases: readonly {
  readonly name: string;
  readonly before: Parameters<typeof diverged>;
  readonly left: readonly Entry[];
  readonly hardState: HardState;
}[] = [
  {
    name: 'drops a shorter log and an old vote',
    before: [voted(2, 3), entries(1, 9, 1)],
    left: [],
    hardState: hard(3, 40),
  },
  {
    name: 'keeps the vote and later log entries',
    before: [voted(5, 44), [...entries(1, 40, 3), ...entries(41, 45, 4)], 42],
    left: entries(41, 45, 4),
    hardState: voted(5, 44),
  },
  {
    name: 'continues a log of equal length',
    before: [voted(3, 40), entries(1, 40, 3), 40, 20],
    left: [],
    hardState: voted(3, 40),
  },
  {
    name: 'drops conflicting log entries',
    before: [voted(3, 3), entries(1, 45, 2)],
    left: [],
    hardState: voted(3, 40),
  },
];

describe("replacing a diverged state with the leader's snapshot", () => {
  test.each(cases)('leaves a consistent Raft log and hard state: $name', async ({ before, left, hardState }) => {
    const sender = await leader();
    const { loaded, store, again } = await diverged(...before);
    await receive(store, sender);
    const next = await store.replaceState(loaded);
    expect(next).toMatchObject({ boot: loaded.boot, hardState, logStart: meta(40, 3), entries: left });
    expect(next.divergedIndex).toBeUndefined();
    expect(store.hashes.latest).toEqual(sender.hashes.latest);
    // Appending continues at the end of the retained log.
    const last = left.at(-1)?.index ?? 40;
    const later = { ...hardState, term: 6, vote: 0n };
    const more = entries(last + 1, last + 1, 6);
    await store.save({ hardState: later, entries: more });
    const state = await dumpState(await sender.openState());
    const found = { hardState: later, logStart: meta(40, 3), entries: [...left, ...more], state };
    expect(await again()).toEqual(found);
  });

  test('fails if the snapshot would leave a gap before the local Raft log, and succeeds with a newer snapshot', async () => {
    const { loaded, store } = await diverged(voted(3, 45), entries(1, 45, 3), 45, 42);
    const old = await leader();
    await receive(store, old);
    expect((await failureOf(store.replaceState(loaded))).message).toBe(
      'the snapshot is at index 40, but the log begins after 42',
    );
    await old.save({ entries: entries(41, 43, 3), state: stateUpTo(40, 43, 3) });
    await receive(store, old);
    expect((await store.replaceState(loaded)).entries).toEqual(entries(44, 45, 3));
  });
});
