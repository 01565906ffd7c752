/** Checks the recipes with hand-written plans, for cases that few seeds draw. */
import { describe, expect, it } from 'vitest';
import { ABORT, BLOCK, CLOSE, correct, planOf, STALLS } from './fixture.ts';
import { type Fault, RECORDED, STOP_CHECKS, WITH_CALLBACK, WORKERS } from './plan.ts';
import { runPlan } from './run.ts';

describe('a loop that an error has left running', () => {
  const losesNestedLock: Fault = { kind: 'path', at: 2_000, ms: 13_000, target: 0 };

  it.each([
    ['signal', false],
    ['signal', true],
    ['stopSignal', false],
    ['stopSignal', true],
  ] as const)('ends by its %s before the next term, with restart: %s', async (loop, restart) => {
    const plan = planOf('lead', { ms: 24_000, nest: 'request', loop }, { ttl: 30_000, restart }, losesNestedLock);
    const { findings, timeline } = await runPlan(correct, plan);
    expect(timeline.join('\n')).toContain('campaigns again');
    expect(findings).toEqual([]);
  });
});

describe('a run that has ended', () => {
  it.each([...WORKERS, 'cron', 'once', 'lead'] as const)('aborts its signals after an error: %s', async (recipe) => {
    expect((await runPlan(correct, planOf(recipe, { ms: 0, end: 'throw', loop: 'signal' }))).findings).toEqual([]);
  });

  it('aborts the signals of a term whose callback has returned', async () => {
    expect((await runPlan(correct, planOf('lead', { end: 'commit', loop: 'stopSignal' }))).findings).toEqual([]);
  });
});

describe.each(RECORDED)('a callback of %s', (recipe) => {
  it.each(STOP_CHECKS)('is interrupted if it returns after it has seen its stop: %s', async (quits) => {
    const { findings, timeline } = await runPlan(correct, { ...planOf(recipe, { quits }, {}, CLOSE), processes: 1 });
    expect(timeline.join('\n')).toContain('unfinished');
    expect(findings).toEqual([]);
  });

  it('has its stopTimeout in a close without a timeout', async () => {
    const plan = { ...planOf(recipe, { end: 'hang' }, { stopTimeout: 7_000 }, CLOSE), processes: 1 };
    expect((await runPlan(correct, plan)).findings).toEqual([]);
  });
});

describe('a write that times out in a blocked process', () => {
  it.each([
    ['queue', { attempts: 1 }],
    ['feed', {}],
    ['lead', { outageGrace: 10_000 }],
  ] as const)('is no failure of the work: %s', async (recipe, options) => {
    const { findings, timeline } = await runPlan(correct, planOf(recipe, {}, options, BLOCK));
    expect(timeline.join('\n')).toContain('DEADLINE_EXCEEDED (connected)');
    expect(findings).toEqual([]);
  });
});

describe('a callback that hangs', () => {
  it.each(WITH_CALLBACK)('stalls, and another process continues: %s', async (recipe) => {
    const plan = planOf(recipe, { end: 'hang', reports: true, loop: 'signal' }, STALLS, {
      ...ABORT,
      kind: 'dropReply',
      ms: 30_000,
    });
    const { findings, timeline } = await runPlan(correct, plan);
    expect(timeline.join('\n')).toContain('stalls in s0');
    expect(findings).toEqual([]);
  });
});
