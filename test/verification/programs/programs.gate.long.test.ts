import { execFile } from 'node:child_process';
import { expect, it } from 'vitest';
import { expensiveIf } from '../../harness/tags.ts';
import { programsStep } from '../nightly/steps.ts';
import { CHOSEN_PLANS } from './findings/chosen-plans.ts';
import { drawPlan } from './draw.ts';
import { withPlainQueues } from './groups.ts';
import { isEdit } from './plan.ts';

/** A seed takes about a second. */
const SEEDS = 80;
const GATE_SEEDS = 3;
const FINDINGS_SEEDS = 40;
const RECOVERY_SEEDS = 40;

/** Runs the command in a child process, because Vitest's module transform would slow the cluster down. */
function programs(...flags: readonly string[]): Promise<{ readonly code: unknown; readonly output: string }> {
  const args = ['test/verification/programs/main.ts', ...flags];
  return new Promise((resolve) => {
    execFile(process.execPath, args, (error, stdout, stderr) =>
      resolve({ code: error ? error.code : 0, output: stdout + stderr }),
    );
  });
}

for (const { first, seeds } of [
  { first: 1, seeds: GATE_SEEDS },
  { first: GATE_SEEDS + 1, seeds: SEEDS - GATE_SEEDS },
])
  it(`the programs of ${seeds} seeds from ${first} follow the recipe contract`, expensiveIf(first > 1), async () => {
    expect(await programs('--first', String(first), '--seeds', String(seeds))).toEqual({
      code: 0,
      output: expect.stringContaining(`${seeds} seeds, 0 failed`),
    });
  });

it.each([
  [611, 'a teardown ends a job beside the callback that has called close'],
  [671, 'a teardown ends a cron run beside the callback that has called close'],
  [759, 'a cron run finishes after its schedule has stopped in an outage'],
  [1974, 'a call from an outage times out just after the reconnect'],
  [20405, 'a job awaits close in an outage, and the client stays open to record it'],
  [21346, 'a partition worker stops at the end of an outage'],
])('seed %d passes, in which %s', { tags: 'expensive' }, async (seed) => {
  // A work set, groups, schedules, `releaseOnDisconnect` or a callback that quits would change the timing that these seeds were recorded for.
  const plan = withPlainQueues(drawPlan(seed));
  const services = plan.services
    .filter(({ recipe }) => recipe !== 'workSet')
    .map((service) => ({
      ...service,
      options: { ...service.options, releaseOnDisconnect: undefined },
      behaviors: service.behaviors.map((behavior) => ({ ...behavior, quits: undefined })),
    }));
  const faults = plan.faults.filter((fault) => !isEdit(fault));
  expect(await programs('--plan', JSON.stringify({ ...plan, services, faults }))).toMatchObject({ code: 0 });
});

it('the members report exactly the failing work of the fixed seeds', { tags: 'expensive' }, async () => {
  expect(await programs('--findings', '--seeds', String(FINDINGS_SEEDS))).toEqual({
    code: 0,
    output: expect.stringContaining(`${FINDINGS_SEEDS} seeds, 0 failed`),
  });
});

it('the workflows of the fixed seeds never hold their shared expiring lock together', {
  tags: 'expensive',
}, async () => {
  expect(await programs('--shared-locks', '--seeds', String(SEEDS))).toEqual({
    code: 0,
    output: expect.stringContaining(`${SEEDS} seeds, 0 failed`),
  });
});

// The seeds 9 to 11 together have a long deploy, a canary with a rule and a limit, and a dependency that is down.
it('all work of the fixed seeds resumes without an operator', { tags: 'expensive' }, async () => {
  expect(await programs('--recovery', '--first', '9', '--seeds', String(RECOVERY_SEEDS))).toEqual({
    code: 0,
    output: expect.stringContaining(`${RECOVERY_SEEDS} seeds, 0 failed`),
  });
});

it.each(Object.entries(CHOSEN_PLANS))('the findings are true if %s', { tags: 'expensive' }, async (_, plan) => {
  expect(await programs('--findings', '--plan', JSON.stringify(plan))).toEqual({
    code: 0,
    output: expect.stringContaining('1 seeds, 0 failed'),
  });
});

it('the command fails with a finding that the nightly search can read', { tags: 'expensive' }, async () => {
  const services = [{ name: 's0', recipe: 'mutex', options: { ttl: -1 }, behaviors: [] }];
  const { code, output } = await programs(
    '--plan',
    JSON.stringify({ seed: 7, members: 1, processes: 1, services, faults: [] }),
  );
  const { findings, summary } = programsStep(7, 1).read(output, '');
  expect(code).toBe(1);
  expect(summary).toContain('1 seeds, 1 failed');
  expect(findings[0]).toEqual({
    what: expect.stringContaining('unexpected-error:INVALID_ARGUMENT in mutex s0'),
    repeat: 'npm run programs -- --first 7 --seeds 1 --shrink',
  });
});
