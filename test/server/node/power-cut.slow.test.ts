import { describe, expect, it } from 'vitest';
import type { Engine } from '../../../server/storage/engine/engine.ts';
import { MemoryDisk } from '../../../server/storage/engine/memory-disk.ts';
import { MemoryEngine } from '../../../server/storage/engine/memory-engine.ts';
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
  it('loses no acknowledged write of a single member, at any crash point', async () => {
    const whole = await powerCutRun(singleMember);
    expect(whole).toMatchObject({ problems: [], acknowledged: 54 });
    expect(whole.trims).toBeGreaterThan(10);
    const points = cutPoints(whole, 'one');
    console.info(`one member: ${points.length} points`);
    expect(points.length).toBeGreaterThan(90);
    expect(await problemsAt(singleMember, points)).toEqual([]);
  });

  it('of one or all of three members loses no acknowledged write, at sampled crash points', async () => {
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

/** A disk that, after some point, acknowledges syncs without performing them. */
class LyingDisk extends MemoryDisk {
  #syncs = 0;
  override write(...[batches, sync]: Parameters<MemoryDisk['write']>): Promise<void> {
    if (sync) this.#syncs += 1;
    return super.write(batches, sync && this.#syncs < 15);
  }
}

/** An engine that never syncs, to imitate a store that forgets to request it. */
class SyncSkippingEngine extends MemoryEngine {
  override write(...[ops]: Parameters<Engine['write']>): Promise<void> {
    return super.write(ops, { sync: false });
  }
}

describe('the test harness that simulates power failures', () => {
  it('detects data loss when the disk ignores fsync', async () => {
    const lying: PowerCutOptions = { ...singleMember, diskOf: (hooks) => new LyingDisk(hooks) };
    const whole = await powerCutRun(lying);
    expect(whole.problems).toEqual([]);
    const points = cutPoints(whole, 'one').filter(({ keep }) => keep === 0);
    const problems = await problemsAt(lying, points);
    expect(problems.filter((problem) => problem.includes('lost')).length).toBeGreaterThan(5);
  });

  it('detects data loss when the engine never calls fsync', async () => {
    const skipping: PowerCutOptions = { ...singleMember, engineOn: (disk) => new SyncSkippingEngine(disk) };
    const whole = await powerCutRun(skipping);
    expect(whole.problems).toEqual([]);
    const problems = await problemsAt(skipping, cutPoints(whole, 'one'));
    expect(problems.filter((problem) => problem.includes('lost')).length).toBeGreaterThan(3);
  });

  it('detects an engine whose batches are not atomic', async () => {
    const tearing: PowerCutOptions = { ...singleMember, engineOn: (disk) => new TearingEngine(disk) };
    const whole = await powerCutRun(tearing);
    expect(whole.problems).toEqual([]);
    expect(await problemsAt(tearing, cutPoints(whole, 'one'), 1)).not.toEqual([]);
  });
});

/** An engine that writes the applied point before the state it describes, as etcd 3.5.0 did. */
class TearingEngine extends MemoryEngine {
  override async write(...[ops, options]: Parameters<Engine['write']>): Promise<void> {
    const isApplied = ({ key }: (typeof ops)[number]): boolean => key[0] === 0x73 && key[5] === 1;
    const first = ops.filter(isApplied);
    if (first.length > 0 && first.length < ops.length) await super.write(first, { sync: false });
    return super.write(
      ops.filter((op) => !isApplied(op)),
      options,
    );
  }
}
