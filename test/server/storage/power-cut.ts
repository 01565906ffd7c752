/**
 * Runs scripted steps on a store, and ends its process at a chosen operation of the log, the engine or the identity file.
 * The next start must find the log of one step, a state that belongs to this log, and everything that was acknowledged.
 */
import { isDeepStrictEqual } from 'node:util';
import { successorId } from '../../../common/cluster-lineage.ts';
import { type Random, seededRandom } from '../../../server/lib/random.ts';
import { type IdentityFile, MemoryIdentityFile } from '../../../server/storage/data-dir/identity.ts';
import type { LoadedMember, MemberStore, SaveBatch } from '../../../server/storage/member-store.ts';
import type { StateHash } from '../../../server/storage/state-hash.ts';
import { CrashDisk } from './crash-disk.ts';
import { VirtualFolder } from './log/virtual-folder.ts';
import { allChunks, applied, CLUSTER, dumpMember, entries, hard, MEMBER, meta } from './member-kit.ts';
import { type MemberDump, type OpenOptions, openStore, putRevision, stateUpTo } from './member-kit.ts';

export const ENDINGS = ['kill', 'power cut'] as const;
export type Ending = (typeof ENDINGS)[number];

/** A few records fill such a segment, so that every script also creates and deletes segments. */
const SEGMENT_SIZES = { segmentBytes: 1_024, reservedBytes: 200 };

export interface Content extends MemberDump {
  readonly clusterId: bigint;
  readonly hash: StateHash;
}

/** The log's folder, the engine and the identity file of one member. */
export class Machine {
  readonly folder: VirtualFolder;
  state = new CrashDisk();
  identity: string | undefined;
  readonly #random: Random;

  constructor(seed: number) {
    this.folder = new VirtualFolder(seededRandom(seed));
    this.#random = seededRandom(seed + 1);
  }

  /** Runs `work` on the opened store, and ends the process before operation `cutAt`. Returns false if there were fewer. */
  async run(cutAt: number, ending: Ending, work: (store: MemberStore) => Promise<unknown>): Promise<boolean> {
    const { folder, state } = this;
    const cut = Promise.withResolvers<void>();
    let operations = 0;
    let hasEnded = false;
    const end = (): void => {
      if (hasEnded) return;
      hasEnded = true;
      if (ending === 'kill') folder.kill();
      else folder.cutPower();
      state.crash();
      cut.resolve();
    };
    folder.onStep = () => {
      operations += 1;
      if (operations === cutAt) end();
    };
    const operation = async (): Promise<void> => {
      // Random delays interleave a flush with the appends.
      for (let turns = this.#random.below(60); turns > 0; turns -= 1) await Promise.resolve();
      if (!hasEnded && (operations += 1) === cutAt) end();
      if (hasEnded) await new Promise<never>(() => undefined);
    };
    state.onStep = operation;
    const identityFile: IdentityFile = {
      read: async () => this.identity,
      write: async (text) => {
        await operation();
        this.identity = text;
        await operation();
      },
    };
    const disk = { ...state.mount(), logFolder: folder.mount(), segmentSizes: SEGMENT_SIZES };
    const working = openStore(disk, { identityFile, name: 'me' }).then(work);
    // The disks use only microtasks, so the background tasks have ended at the next turn of the event loop.
    await Promise.race([cut.promise, working.then(() => new Promise(setImmediate))]);
    end();
    return operations >= cutAt;
  }

  /** Opens a copy of the disks, in which the engine has kept its first `keepUnflushed` unflushed batches. */
  async find(keepUnflushed: number, options: OpenOptions = { name: 'me' }): Promise<Content> {
    const disk = new CrashDisk(undefined, this.state.copy(keepUnflushed).table, new Map(this.folder.files));
    const identityFile = new MemoryIdentityFile(this.identity);
    const store = await openStore({ ...disk.mount(), segmentSizes: SEGMENT_SIZES }, { identityFile, ...options });
    const loaded = await store.load();
    return { ...(await dumpMember(loaded, store)), clusterId: loaded.clusterId, hash: store.hashes.latest };
  }
}

export interface Step {
  readonly run: (store: MemberStore, loaded: LoadedMember) => Promise<unknown>;
  /** The new start of the log that the step requests. */
  readonly trimTo?: SaveBatch['trimTo'];
  /** `flushes`: the state is durable after the step. `replaces`: the state and the log's start also switch atomically. */
  readonly effect?: 'flushes' | 'replaces';
}

const save = (batch: SaveBatch): Step => ({ run: (store) => store.save(batch) });
const trim = (index: number, term: number): Step => ({
  run: (store) => store.save({ trimTo: meta(index, term) }),
  trimTo: meta(index, term),
});

async function snapshotAt(index: number, term: number): Promise<readonly Buffer[]> {
  const store = await openStore(new CrashDisk().mount());
  await store.load();
  await store.save({ hardState: hard(term), entries: entries(1, index, term), state: stateUpTo(0, index, term) });
  return allChunks(store);
}

function receive(chunks: readonly Buffer[], isComplete = true): Step {
  return {
    async run(store) {
      const writer = await store.receiveSnapshot();
      for (const chunk of isComplete ? chunks : chunks.slice(0, 2)) await writer.writeChunk(chunk);
      if (isComplete) await writer.finish();
    },
  };
}

const COMPACTION = [
  { kind: 'compacted', revision: 3 },
  { kind: 'deleteRevision', revision: { main: 2, sub: 0 } },
] as const;

/** Leaves a log up to entry 9 of term 2, of which 5 are committed and applied, but not flushed. */
const OPENING: readonly Step[] = [
  save({ hardState: hard(1), entries: entries(1, 6, 1) }),
  save({ hardState: hard(1, 3), state: stateUpTo(0, 3, 1) }),
  save({ hardState: hard(2, 5, MEMBER), entries: entries(5, 9, 2), state: stateUpTo(3, 5, 2) }),
];

const [AT_7, OTHER_AT_7, AT_12, AT_16] = await Promise.all([
  snapshotAt(7, 2),
  snapshotAt(7, 3),
  snapshotAt(12, 3),
  snapshotAt(16, 3),
]);

const markDiverged: Step = { run: (store) => store.markDiverged(5), effect: 'flushes' };
const replaceState: Step = {
  run: (store, loaded) =>
    store.replaceState({
      ...loaded,
      hardState: hard(2, 5, MEMBER),
      entries: [...entries(1, 4, 1), ...entries(5, 9, 2)],
    }),
  effect: 'replaces',
};

export const SCRIPTS = {
  'the first boot': [],
  'trims with their flushes': [
    ...OPENING,
    trim(3, 1),
    save({ entries: entries(10, 50, 2), maintenance: COMPACTION }),
    save({ hardState: hard(2, 20, MEMBER), state: stateUpTo(5, 20, 2) }),
    trim(10, 2),
    save({ hardState: hard(2, 50, MEMBER), entries: entries(51, 90, 2), state: stateUpTo(20, 50, 2) }),
    trim(50, 2),
    save({ hardState: hard(3, 50) }),
    { run: (store) => store.reclaim(), effect: 'flushes' },
    save({ entries: entries(91, 91, 3) }),
  ],
  'installations of snapshots': [
    ...OPENING,
    receive(AT_12),
    save({ hardState: hard(3, 6), entries: entries(10, 10, 3), state: stateUpTo(5, 6, 2) }),
    trim(6, 2),
    { run: (store) => store.installSnapshot(meta(12, 3), hard(4, 12)), effect: 'replaces' },
    save({ hardState: hard(4, 13), entries: entries(13, 14, 3), state: stateUpTo(12, 13, 3) }),
    receive(AT_16, false),
    receive(AT_16),
    { run: (store) => store.installSnapshot(meta(16, 3), hard(5, 16)), effect: 'replaces' },
    save({ entries: entries(17, 17, 5) }),
  ],
  'markDiverged and a replaceState that keeps entries': [
    ...OPENING,
    markDiverged,
    receive(AT_7),
    replaceState,
    save({ hardState: hard(3, 9), entries: entries(10, 10, 3), state: stateUpTo(7, 9, 2) }),
  ],
  'a replaceState that discards the log': [
    ...OPENING,
    markDiverged,
    receive(OTHER_AT_7),
    replaceState,
    save({ entries: entries(8, 8, 3) }),
  ],
  startNewCluster: [
    ...OPENING,
    markDiverged,
    {
      run: (store) =>
        store.startNewCluster({
          clusterId: successorId(CLUSTER, 'forced', 9n),
          hardState: hard(3, 10, MEMBER),
          writes: [putRevision(7)],
          applied: applied(10, 3, 7),
        }),
      effect: 'replaces',
    },
    save({ entries: entries(11, 11, 3) }),
  ],
  'a graceful stop': [...OPENING, trim(3, 1), { run: (store) => store.close(), effect: 'flushes' }],
} satisfies Record<string, readonly Step[]>;

/** Returns the content after each number of steps, from a run without crashes and trims. */
export async function expectedContents(steps: readonly Step[]): Promise<readonly Content[]> {
  const machine = new Machine(0);
  const contents: Content[] = [];
  await machine.run(Infinity, 'kill', async (store) => {
    const loaded = await store.load();
    contents.push(await machine.find(Infinity));
    for (const { run, trimTo } of steps) {
      if (trimTo === undefined) await run(store, loaded);
      contents.push(await machine.find(Infinity));
    }
  });
  return contents;
}

export interface CutRun {
  readonly machine: Machine;
  /** False if the script ended before the chosen operation. The process then ended after the script. */
  readonly wasCut: boolean;
  readonly begunSteps: number;
  readonly finishedSteps: number;
}

export async function cutRun(steps: readonly Step[], cutAt: number, ending: Ending, seed: number): Promise<CutRun> {
  const machine = new Machine(seed);
  const progress = { begunSteps: 0, finishedSteps: 0 };
  const wasCut = await machine.run(cutAt, ending, async (store) => {
    const loaded = await store.load();
    for (const { run } of steps) {
      progress.begunSteps += 1;
      await run(store, loaded);
      progress.finishedSteps += 1;
    }
  });
  return { machine, wasCut, ...progress };
}

/** Returns whether `found` has the log after the last finished step or the one in flight, and a state that fits this log. */
export function isAllowed(found: Content, steps: readonly Step[], expected: readonly Content[], run: CutRun): boolean {
  return [run.finishedSteps, run.begunSteps].some((count) => {
    const { clusterId, hardState, logStart, entries: log } = expected[count] as Content;
    const replaced = steps.slice(0, count).findLastIndex(({ effect }) => effect === 'replaces') + 1;
    const flushed = steps.slice(0, run.finishedSteps).findLastIndex(({ effect }) => effect !== undefined) + 1;
    const starts = [logStart, ...steps.slice(replaced, count).map(({ trimTo }) => trimTo)];
    const states = expected.slice(Math.max(replaced, flushed), count + 1);
    const keptEntries = log.filter(({ index }) => index > found.logStart.index);
    return (
      isDeepStrictEqual(
        [found.clusterId, found.hardState.term, found.hardState.vote],
        [clusterId, hardState.term, hardState.vote],
      ) &&
      isDeepStrictEqual(found.entries, keptEntries) &&
      found.hardState.commit <= hardState.commit &&
      starts.some((start) => isDeepStrictEqual(found.logStart, start)) &&
      states.some((content) => isDeepStrictEqual(stateOf(found), stateOf(content)))
    );
  });
}

function stateOf({ state, hash, divergedIndex }: Content): unknown {
  return [state, hash, divergedIndex];
}
