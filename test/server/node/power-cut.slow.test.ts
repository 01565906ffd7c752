import { describe, expect, it } from 'vitest';
import { expensiveIf } from '../../harness/tags.ts';
import type { EngineOp } from '../../../server/storage/engine/engine.ts';
import type { StoreDisk } from '../../../server/storage/store-disk.ts';
import {
  singleMemberScript,
  type CutPoint,
  cutPoints,
  type PowerCutOptions,
  powerCutRun,
  clusterScript,
} from './power-cut.ts';

const singleMember: PowerCutOptions = { members: 1, script: singleMemberScript };
const threeMembers: PowerCutOptions = { members: 3, script: clusterScript };

/** Runs with a power failure at each of `points`, and returns the problems found, at most `countMax`. */
async function problemsAt(
  options: PowerCutOptions,
  points: readonly CutPoint[],
  countMax = Infinity,
): Promise<readonly string[]> {
  const problems: string[] = [];
  for (const point of points) {
    const run = await powerCutRun(options, point);
    if (run.problems.length > 0) problems.push(`${JSON.stringify(point)} ${run.problems.join(' | ')}`);
    if (problems.length >= countMax) break;
  }
  return problems;
}

function every<T>(count: number, items: readonly T[]): readonly T[] {
  return items.filter((_, place) => place % count === 0);
}

describe('a power failure', () => {
  for (const first of [0, 1, 2])
    it(
      `loses no acknowledged write of a single member, at every third crash point from ${first}`,
      expensiveIf(first > 0),
      async () => {
        const whole = await powerCutRun(singleMember);
        expect(whole).toMatchObject({ problems: [], acknowledged: 54 });
        expect(whole.trims).toBeGreaterThan(10);
        const points = cutPoints(whole, 'one');
        console.info(`one member: ${points.length} points`);
        expect(points.length).toBeGreaterThan(90);
        expect(await problemsAt(singleMember, every(3, points.slice(first)))).toEqual([]);
      },
    );

  it('of one or all of three members loses no acknowledged write, at sampled crash points', {
    tags: 'expensive',
  }, async () => {
    const whole = await powerCutRun(threeMembers);
    expect(whole).toMatchObject({ problems: [], acknowledged: 54, installed: 2 });
    // The same requests give the same history, whatever the cluster size and whether or not snapshots are sent.
    expect(whole.hash).toBe((await powerCutRun(singleMember)).hash);
    const points = [...every(11, cutPoints(whole, 'one')), ...every(17, cutPoints(whole, 'all'))];
    console.info(`three members: ${points.length} points`);
    expect(points.length).toBeGreaterThan(40);
    expect(await problemsAt(threeMembers, points)).toEqual([]);
  });
});

/** Imitates a log that acknowledges its records without writing them, from the 15th on. */
function withLyingLog(disk: StoreDisk): StoreDisk {
  const { logFolder } = disk;
  let records = 0;
  const openSynced: typeof logFolder.openSynced = async (name) => {
    const file = await logFolder.openSynced(name);
    return { ...file, write: (bytes, at) => file.write((records += 1) < 15 ? bytes : Buffer.alloc(0), at) };
  };
  // The sync mark would reveal the loss at the next start.
  const list = async () => (await logFolder.list()).filter((name) => name !== 'synced');
  return { ...disk, logFolder: { ...logFolder, openSynced, list } };
}

function withoutFlush(disk: StoreDisk): StoreDisk {
  disk.engine.flush = async () => undefined;
  return disk;
}

/** Imitates an engine that writes the applied point before the state it describes, as etcd 3.5.0 did. */
function withTornBatches(disk: StoreDisk): StoreDisk {
  const write = disk.engine.write.bind(disk.engine);
  const isApplied = ({ key }: EngineOp): boolean => key[0] === 0x73 && key[5] === 1;
  disk.engine.write = async (ops) => {
    await write(ops.filter(isApplied));
    await write(ops.filter((op) => !isApplied(op)));
  };
  return disk;
}

describe('the test harness that simulates power failures', () => {
  it.each([
    { fault: 'a log that ignores writes', wrapDisk: withLyingLog, problem: 'lost' },
    { fault: 'an engine that never flushes', wrapDisk: withoutFlush, problem: 'the run broke' },
    { fault: 'an engine whose batches are not atomic', wrapDisk: withTornBatches, problem: 'is missing' },
  ])('detects $fault', { tags: 'expensive' }, async ({ wrapDisk, problem }) => {
    const faulty: PowerCutOptions = { ...singleMember, wrapDisk };
    const whole = await powerCutRun(faulty);
    expect(whole.problems).toEqual([]);
    const problems = await problemsAt(faulty, cutPoints(whole, 'one').slice(20), 3);
    expect(problems).toContainEqual(expect.stringContaining(problem));
  });
});
