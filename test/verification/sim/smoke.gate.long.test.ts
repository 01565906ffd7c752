/** The simulator seeds of the gate. sim.long.test.ts has the full suite. */
import { expect, it } from 'vitest';
import { EXPIRING_LOCK_SEEDS } from './plan/draw-expiring-locks.ts';
import { FAILOVER_SEEDS } from './plan/draw-failover.ts';
import { FULL_STORE_SEEDS } from './plan/draw-full-store.ts';
import { LOCK_DRILL_SEEDS } from './plan/draw-lock-drill.ts';
import { drawPlan } from './plan/draw-plan.ts';
import { QUEUE_GROUP_SEEDS } from './plan/draw-queue-groups.ts';
import { RECIPE_SEEDS } from './plan/draw-recipes.ts';
import { BACKUP_SEEDS, RESTORE_SEEDS } from './plan/draw-restore.ts';
import { failureText } from './runner/report-lines.ts';
import { runMany, simulatorProgram } from './runner/run-many.ts';
import type { SeedResult } from './runner/seed-result.ts';

/** If a code change takes a counter below its floor, add a seed for which `npm run sim -- --seed N` reports it. */
const FULL_STORE_FLOORS = {
  'alarms ended': 5,
  'compactions under pressure': 50,
  'compactions past a cursor': 10,
  'work feed resync after a compaction': 1,
  'full store settled during an alarm': 2,
  'reserve writes of data': 20,
  'reserve writes beyond the part for data': 1,
  'dead letters deleted during an alarm': 1,
  'session writes after the session was freed': 1,
} as const;

const EXPIRING_LOCK_COUNTERS = [
  'expiring locks ended by another leader',
  'grant extend ok',
  'sdk extensions by owner, held',
  'sdk releases by owner, held',
  'restored locks expired',
];

const QUEUE_GROUP_COUNTERS = [
  'group jobs claimed ahead',
  'group limit reached',
  'group dead letters kept',
  'group dead letters skipped',
  'group jobs canceled',
];

async function passedRuns(seeds: readonly number[]): Promise<readonly SeedResult[]> {
  const results: SeedResult[] = [];
  const program = await simulatorProgram();
  await runMany({ plans: seeds.map(drawPlan), workers: 1, program, onResult: (result) => results.push(result) > 0 });
  const failed = results.filter(({ violation }) => violation !== undefined);
  expect(failed.map((result) => failureText(result, `npm run sim -- --trace --seed ${result.plan.seed}`))).toEqual([]);
  return results;
}

it('the simulated cluster passes all checks with many faults, and with SDK recipes such as locks', async () => {
  const seeds = [2_000_000_013, RECIPE_SEEDS.from, LOCK_DRILL_SEEDS.from + 65];
  expect(await passedRuns(seeds)).toHaveLength(seeds.length);
});

it('the simulated cluster passes all checks with further seeds, many clients and failovers', {
  tags: 'expensive',
}, async () => {
  const seeds = [
    ...[16, 24, 809].map((offset) => 2_000_000_000 + offset),
    RECIPE_SEEDS.from + 5_000_000,
    ...[2, 11].map((offset) => FAILOVER_SEEDS.from + offset),
    ...[98, 103].map((offset) => LOCK_DRILL_SEEDS.from + offset),
  ];
  expect(await passedRuns(seeds)).toHaveLength(seeds.length);
});

it('simulated members serve one history after their disks are restored from copies of different moments', async () => {
  const results = await passedRuns(Array.from({ length: 12 }, (_, offset) => RESTORE_SEEDS.from + offset));
  expect(results.filter(({ counts }) => counts['restore conflicts'] !== 0).length).toBeGreaterThan(2);
});

it('simulated expiring locks end on time under faults, and after a restore', { tags: 'expensive' }, async () => {
  const results = await passedRuns([
    ...[7, 9].map((offset) => EXPIRING_LOCK_SEEDS.from + offset),
    ...[0, 1, 2, 3].map((offset) => BACKUP_SEEDS.from + offset),
  ]);
  const counted = results.flatMap(({ counts }) => Object.keys(counts).filter((name) => counts[name] !== 0));
  expect(counted).toEqual(expect.arrayContaining(EXPIRING_LOCK_COUNTERS));
});

it('a simulated queue keeps the order of its groups and its limit under faults', { tags: 'expensive' }, async () => {
  const results = await passedRuns([21, 26, 32].map((offset) => QUEUE_GROUP_SEEDS.from + offset));
  expect(results.flatMap(({ counts }) => Object.keys(counts))).toEqual(expect.arrayContaining(QUEUE_GROUP_COUNTERS));
});

it('simulated SDK recipes resume without an operator after their data fills the storage quota and the heap', {
  tags: 'expensive',
}, async () => {
  const results = await passedRuns([102, 106, 165, 170, 181, 188].map((offset) => FULL_STORE_SEEDS.from + offset));
  const sumOf = (name: string): number => results.reduce((sum, { counts }) => sum + (counts[name] ?? 0), 0);
  const below = Object.entries(FULL_STORE_FLOORS).filter(([name, floor]) => sumOf(name) < floor);
  expect(below.map(([name, floor]) => `${name}: ${sumOf(name)} of ${floor}`)).toEqual([]);
});
