/**
 * Simulates a power failure at every crash point of a scripted run, keeping any prefix of the unsynced batches. The
 * next startup must load the exact state after one of the steps, and no older one than the last durable step.
 */
import { beforeAll, describe, expect, test } from 'vitest';
import { MemoryIdentityFile } from '../../../server/storage/data-dir/identity.ts';
import { MemoryDisk } from '../../../server/storage/engine/memory-disk.ts';
import { MemoryEngine } from '../../../server/storage/engine/memory-engine.ts';
import type { MemberStore } from '../../../server/storage/member-store.ts';
import { codeOfError } from '../../harness/error-codes.ts';
import {
  allChunks,
  applied,
  CLUSTER,
  dumpMember,
  entries,
  hard,
  MEMBER,
  meta,
  NO_SYNC,
  openStore,
  stateUpTo,
  SYNC,
  type MemberDump,
} from './member-kit.ts';
import { CuttableIdentityFile, PowerCut } from './power-cut.ts';

interface Step {
  readonly run: (store: MemberStore) => Promise<void>;
  /** Whether this step and all earlier ones must be durable once it resolves. */
  readonly isDurable: boolean;
}

let snapshotChunks: readonly Buffer[];
let laterChunks: readonly Buffer[];
let othersChunks: readonly Buffer[];

beforeAll(async () => {
  snapshotChunks = await chunksAt(40);
  laterChunks = await chunksAt(60);
  othersChunks = await chunksAt(62, 7);
});

async function chunksAt(index: number, term = 3): Promise<readonly Buffer[]> {
  const store = await openStore(new MemoryEngine());
  await store.load();
  const state = stateUpTo(0, index, term);
  await store.save({ hardState: hard(term), entries: entries(1, index, term), state }, SYNC);
  return allChunks(store);
}

async function receive(store: MemberStore, chunks: readonly Buffer[]): Promise<void> {
  const writer = await store.receiveSnapshot();
  for (const chunk of chunks) await writer.writeChunk(chunk);
  await writer.finish();
}

const compaction = [
  { kind: 'compacted', revision: 3 } as const,
  { kind: 'deleteRevision', revision: { main: 2, sub: 0 } } as const,
];

const steps: readonly Step[] = [
  { isDurable: true, run: (store) => store.save({ hardState: hard(1), entries: entries(1, 6, 1) }, SYNC) },
  { isDurable: false, run: (store) => store.save({ hardState: hard(1, 3) }, NO_SYNC) },
  { isDurable: false, run: (store) => store.save({ state: stateUpTo(0, 3, 1) }, NO_SYNC) },
  { isDurable: true, run: (store) => store.save({ hardState: hard(2, 3), entries: entries(5, 5, 2) }, SYNC) },
  { isDurable: false, run: (store) => store.save({ state: stateUpTo(3, 5, 2) }, NO_SYNC) },
  { isDurable: true, run: (store) => store.save({ maintenance: compaction, trimTo: meta(3, 1) }, SYNC) },
  { isDurable: false, run: (store) => receive(store, snapshotChunks) },
  { isDurable: false, run: (store) => store.save({ hardState: hard(3, 5), entries: entries(6, 7, 3) }, NO_SYNC) },
  { isDurable: true, run: (store) => store.installSnapshot(meta(40, 3), hard(4, 40)) },
  { isDurable: false, run: (store) => store.save({ entries: entries(41, 45, 3) }, NO_SYNC) },
  { isDurable: false, run: (store) => store.save({ state: stateUpTo(40, 43, 3), hardState: hard(4, 43) }, NO_SYNC) },
  {
    isDurable: false,
    run: async (store) => (await store.receiveSnapshot()).writeChunk(laterChunks[0] ?? Buffer.alloc(0)),
  },
  { isDurable: true, run: (store) => store.save({ hardState: hard(5, 43) }, SYNC) },
  { isDurable: true, run: (store) => store.save({ trimTo: meta(43, 3) }, SYNC) },
  { isDurable: false, run: (store) => receive(store, laterChunks) },
  { isDurable: true, run: (store) => store.installSnapshot(meta(60, 3), hard(6, 60)) },
  { isDurable: true, run: (store) => store.save({ hardState: hard(7, 60), entries: entries(61, 61, 7) }, SYNC) },
  { isDurable: true, run: (store) => store.save({ entries: entries(62, 64, 7) }, SYNC) },
  { isDurable: true, run: (store) => store.markDiverged(60) },
  { isDurable: false, run: (store) => receive(store, othersChunks) },
  {
    isDurable: true,
    run: async (store) => {
      const log = { hardState: hard(7, 60), logStart: meta(60, 3), entries: entries(61, 64, 7) };
      await store.replaceState({ clusterId: CLUSTER, memberId: MEMBER, boot: 1, applied: applied(60, 3), ...log });
    },
  },
];

const FIRST_BOOT_MOMENTS = 3 * 2;

async function find(disk: MemoryDisk, identity: string | undefined): Promise<MemberDump> {
  const store = await openStore(new MemoryEngine(disk), { identityFile: new MemoryIdentityFile(identity) });
  return dumpMember(await store.load(), store);
}

/** Returns the data that startup should load after each number of steps. */
async function expectedDumps(): Promise<readonly MemberDump[]> {
  const engine = new MemoryEngine();
  const identityFile = new MemoryIdentityFile();
  const store = await openStore(engine, { identityFile });
  await store.load();
  const currentDump = async (): Promise<MemberDump> => find(copyOf(engine.disk), await identityFile.read());
  const dumps = [await currentDump()];
  for (const { run } of steps) {
    await run(store);
    dumps.push(await currentDump());
  }
  return dumps;
}

/** Copies all written data, synced or not, without affecting the disk. */
function copyOf(disk: MemoryDisk): MemoryDisk {
  return new MemoryDisk({}, disk.table.clone());
}

interface CrashedRun {
  readonly ending: 'cut' | 'ended';
  readonly disk: MemoryDisk;
  readonly identity: string | undefined;
  /** The number of steps that were started. */
  readonly begun: number;
  readonly durableSteps: number;
}

async function runUntilCrash(at: number): Promise<CrashedRun> {
  const cut = new PowerCut(at);
  const disk = new MemoryDisk(cut.hooks);
  const identityFile = new CuttableIdentityFile(cut);
  let begun = 0;
  let durableSteps = 0;
  const ending = await cut.during(async () => {
    const store = await openStore(new MemoryEngine(disk), { identityFile });
    await store.load();
    for (const { run, isDurable } of steps) {
      begun += 1;
      await run(store);
      if (isDurable) durableSteps = begun;
    }
  });
  return { ending, disk, identity: identityFile.text, begun, durableSteps };
}

describe("a member's storage with a power failure at every crash point", () => {
  test('recovers a consistent state that includes every synced write', async () => {
    const expected = await expectedDumps();
    let cuts = 0;
    for (let at = 0; ; at += 1) {
      const crashed = await runUntilCrash(at);
      if (crashed.ending === 'ended') break;
      for (let keep = 0; keep <= crashed.disk.unsyncedBatches; keep += 1) {
        cuts += 1;
        const found = await find(crashed.disk.crash({ keepUnsynced: keep, hooks: {} }), crashed.identity);
        const candidates = expected.slice(crashed.durableSteps, crashed.begun + 1);
        expect(candidates, `moment ${at}, ${keep} unsynced batches kept`).toContainEqual(found);
      }
    }
    expect(cuts).toBeGreaterThan(70);
  });

  test('also recovers from a second power failure during the restart', async () => {
    const expected = await expectedDumps();
    let cuts = 0;
    for (let at = FIRST_BOOT_MOMENTS; ; at += 1) {
      const crashed = await runUntilCrash(at);
      if (crashed.ending === 'ended') break;
      for (const keep of [0, crashed.disk.unsyncedBatches]) cuts += await cutEveryRestart(crashed, keep, expected);
    }
    expect(cuts).toBeGreaterThan(100);
  });

  test('is tested with a workload whose steps leave distinct states, so that the test would notice a lost step', async () => {
    const dumps = (await expectedDumps()).map((dump) => JSON.stringify(dump, withoutBigints));
    // Receiving a snapshot changes no visible data, so steps 7, 12, 15 and 20 equal their predecessors.
    expect(new Set(dumps).size).toBe(dumps.length - 4);
  });
});

async function cutEveryRestart(crashed: CrashedRun, keep: number, expected: readonly MemberDump[]): Promise<number> {
  for (let at = 0; ; at += 1) {
    const cut = new PowerCut(at);
    const disk = crashed.disk.crash({ keepUnsynced: keep, hooks: cut.hooks });
    const identityFile = new CuttableIdentityFile(cut, crashed.identity);
    const ending = await cut.during(async () => {
      const store = await openStore(new MemoryEngine(disk), { identityFile });
      await store.load();
    });
    const found = await find(disk.crash({ keepUnsynced: at % 3, hooks: {} }), identityFile.text);
    expect(expected.slice(crashed.durableSteps, crashed.begun + 1), `restart moment ${at}`).toContainEqual(found);
    if (ending === 'ended') return at;
  }
}

describe('a power failure at every crash point of the first startup', () => {
  test('leaves a directory that boots clean, as the same member', async () => {
    const fresh = (await expectedDumps())[0];
    let at = 0;
    for (; ; at += 1) {
      const cut = new PowerCut(at);
      const disk = new MemoryDisk(cut.hooks);
      const identityFile = new CuttableIdentityFile(cut);
      const ending = await cut.during(async () => {
        await (await openStore(new MemoryEngine(disk), { identityFile })).load();
      });
      for (let keep = 0; keep <= disk.unsyncedBatches; keep += 1) {
        const found = await find(disk.crash({ keepUnsynced: keep, hooks: {} }), identityFile.text);
        expect(found, `moment ${at}, ${keep} unsynced batches kept`).toEqual(fresh);
      }
      if (ending === 'ended') break;
    }
    expect(at).toBe(8);
  });

  test('leaves a directory that rejects other members exactly if the original member ID was already stored', async () => {
    const taken: string[] = [];
    for (let at = 0; at <= 8; at += 1) {
      const cut = new PowerCut(at);
      const disk = new MemoryDisk(cut.hooks);
      const identityFile = new CuttableIdentityFile(cut);
      await cut.during(async () => {
        await openStore(new MemoryEngine(disk), { identityFile });
      });
      const again = new MemoryIdentityFile(identityFile.text);
      const opening = openStore(new MemoryEngine(disk.crash({ hooks: {} })), { identityFile: again, memberId: 5n });
      taken.push(await opening.then(() => 'taken', codeOfError));
    }
    expect(taken).toEqual([
      ...['taken', 'taken', 'taken', 'taken'],
      ...['WRONG_MEMBER', 'WRONG_MEMBER', 'WRONG_MEMBER', 'WRONG_MEMBER', 'WRONG_MEMBER'],
    ]);
  });
});

function withoutBigints(_: string, value: unknown): unknown {
  return typeof value === 'bigint' ? value.toString() : value;
}
