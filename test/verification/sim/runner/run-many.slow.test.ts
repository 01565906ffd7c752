import { fileURLToPath } from 'node:url';
import { describe, expect, it } from 'vitest';
import { FAKE_PLAN } from './fake-run.ts';
import { FAKE_SEEDS } from './fake-seeds.ts';
import { runMany } from './run-many.ts';
import { SerialRuns } from './run-many-serial.ts';
import { WorkerStartError, workerProgram } from './worker-process.ts';
import type { SeedResult } from './seed-result.ts';

const FAKE = await workerProgram(new URL('fake-worker.ts', import.meta.url));

interface Options {
  readonly workers?: number;
  readonly stopAt?: number;
  readonly seedMsMax?: number;
}

async function results(seeds: readonly number[], { workers = 1, stopAt, seedMsMax }: Options = {}) {
  const all: SeedResult[] = [];
  await runMany({
    plans: seeds.map((seed) => ({ ...FAKE_PLAN, seed })),
    workers,
    program: FAKE,
    ...(seedMsMax === undefined ? {} : { seedMsMax }),
    onResult: (result) => {
      all.push(result);
      return result.plan.seed !== stopAt;
    },
  });
  return all;
}

const seedsOf = (all: readonly SeedResult[]): readonly number[] => all.map(({ plan }) => plan.seed);

describe('simulator runs in worker processes', () => {
  it('return one result per seed', async () => {
    const seeds = [1, 2, 3, 4, FAKE_SEEDS.violates, 6, 7];
    const all = await results(seeds, { workers: 2 });
    expect([...seedsOf(all)].sort((a, b) => a - b)).toEqual([...seeds].sort((a, b) => a - b));
    expect(all.filter(({ violation }) => violation !== undefined).map(({ plan }) => plan.seed)).toEqual([1001]);
    const first = all.find(({ plan }) => plan.seed === 1);
    expect(first).toMatchObject({ traceHash: 'hash-of-1', counts: { elections: 3 } });
  });

  it('report the seed whose worker dies, throws or rejects, and continue in a new process', async () => {
    const all = await results([1, FAKE_SEEDS.dies, 2, FAKE_SEEDS.throws, 3, FAKE_SEEDS.rejectsLater, 4]);
    expect(all.map(({ plan, violation }) => [plan.seed, violation?.checker])).toEqual([
      [1, undefined],
      [FAKE_SEEDS.dies, 'process'],
      [2, undefined],
      [FAKE_SEEDS.throws, 'exception'],
      [3, undefined],
      [FAKE_SEEDS.rejectsLater, 'process'],
      [4, undefined],
    ]);
    expect(all[1]?.violation?.message).toContain('SIGKILL');
    expect(all[1]?.violation?.message).toContain('last words');
    expect(all[3]?.violation?.message).toContain('thrown as wanted');
    expect(all[5]?.violation?.message).toContain('nobody waits for this');
  });

  it('kill a worker that hangs, and continue', async () => {
    const all = await results([FAKE_SEEDS.hangs, 1], { seedMsMax: 300 });
    expect(all.map(({ violation }) => violation?.checker)).toEqual(['time limit', undefined]);
    expect(all[0]?.violation?.message).toContain('no result after 0.3 s');
  });

  it('stop all workers, including a hung one, when onResult returns false', async () => {
    const all = await results([FAKE_SEEDS.hangs, FAKE_SEEDS.violates, 1, 2], {
      workers: 2,
      stopAt: FAKE_SEEDS.violates,
    });
    expect(seedsOf(all)).toEqual([FAKE_SEEDS.violates]);
  });

  it('reject if the worker cannot be loaded, without blaming a seed', async () => {
    const all: SeedResult[] = [];
    const run = runMany({
      plans: [FAKE_PLAN, FAKE_PLAN],
      workers: 2,
      program: { script: "require('./no-such-worker')" },
      onResult: (result) => all.push(result) > 0,
    });
    await expect(run).rejects.toThrow(WorkerStartError);
    await expect(run).rejects.toThrow('no-such-worker');
    expect(all).toEqual([]);
  });
});

describe('the JavaScript bundle of a simulator worker (patched for mutation testing)', () => {
  const entry = new URL('fake-worker.ts', import.meta.url);
  const editOf = (file: string) =>
    new Map([[fileURLToPath(new URL(file, import.meta.url)), (text: string) => text.replace('hash-of-', 'edited-')]]);

  it('includes the requested source patches', async () => {
    const runs = new SerialRuns(await workerProgram(entry, editOf('fake-run.ts')));
    try {
      expect(await runs.run(FAKE_PLAN)).toMatchObject({ traceHash: 'edited-1' });
    } finally {
      await runs.end();
    }
  });

  it('fails to build if a source patch targets a file that the worker does not import', async () => {
    await expect(workerProgram(entry, editOf('minimize.ts'))).rejects.toThrow(/does not contain .*minimize\.ts/);
  });

  it('fails to build if its entry module is missing', async () => {
    await expect(workerProgram(new URL('no-such-worker.ts', import.meta.url))).rejects.toThrow(WorkerStartError);
  });
});

describe('sequential simulator runs', () => {
  it('continue after a run crashes its worker process', async () => {
    const runs = new SerialRuns(FAKE);
    const checkers: (string | undefined)[] = [];
    try {
      for (const seed of [1, FAKE_SEEDS.dies, 2, FAKE_SEEDS.violates]) {
        const { violation } = await runs.run({ ...FAKE_PLAN, seed });
        checkers.push(violation?.checker);
      }
    } finally {
      await runs.end();
    }
    expect(checkers).toEqual([undefined, 'process', undefined, 'fake']);
  });
});
