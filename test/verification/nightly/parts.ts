/** The parts of `npm run test:nightly`, and each part's share of the time. */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { DRILLS } from '../drills/drills.ts';
import { shuffled, streamOf } from '../../../testing/virtual/draws.ts';
import { readKnownSeeds } from '../sim/mutants/known-seeds.ts';
import { MUTANTS } from '../sim/mutants/mutants.ts';
import {
  benchStep,
  drillStep,
  kubernetesStep,
  mutantStep,
  programsStep,
  quietSoakStep,
  simulatorStep,
  soakStep,
  type Step,
  testStep,
} from './steps.ts';

interface Part {
  readonly name: string;
  /** The part's weight when the total time is divided. */
  readonly share: number;
  readonly steps: (options: { readonly seed: number; readonly minutes: number }) => readonly Step[];
}

/** A shorter soak does not write enough history. */
const SOAK_MINUTES_MIN = 55;

const WORK_TESTS = [
  'test/client/recipes/feed/postgres-feed.long.test.ts',
  'test/client/recipes/registry/rolling-restart.long.test.ts',
];

const FRAMEWORK_TESTS = [
  'test/client/integrations/nextjs.long.test.ts',
  'test/client/integrations/bundlers.long.test.ts',
];
const RUNTIME_TEST = 'test/client/runtimes.long.test.ts';

export const PARTS: readonly Part[] = [
  {
    name: 'properties',
    share: 6,
    // Only the first step of a part is sure to run, and the gate omits some slow tests.
    steps: ({ seed }) => [testStep(seed, ['unit', 'slow'], [])],
  },
  { name: 'simulator', share: 24, steps: ({ seed, minutes }) => [simulatorStep(seed, minutes)] },
  { name: 'programs', share: 10, steps: ({ seed, minutes }) => [programsStep(seed, minutes)] },
  { name: 'findings', share: 4, steps: ({ seed, minutes }) => [programsStep(seed, minutes, 'findings')] },
  { name: 'shared-locks', share: 2, steps: ({ seed, minutes }) => [programsStep(seed, minutes, 'shared-locks')] },
  { name: 'recovery', share: 2, steps: ({ seed, minutes }) => [programsStep(seed, minutes, 'recovery')] },
  { name: 'mutants', share: 8, steps: ({ seed }) => mutantSteps(seed) },
  { name: 'processes', share: 16, steps: ({ seed }) => processSteps(seed) },
  { name: 'work', share: 10, steps: ({ seed }) => [testStep(seed, 'long', WORK_TESTS)] },
  { name: 'frameworks', share: 4, steps: ({ seed }) => [testStep(seed, 'long', FRAMEWORK_TESTS)] },
  { name: 'soak', share: 20, steps: ({ minutes }) => [soakStep(Math.max(SOAK_MINUTES_MIN, Math.round(minutes)))] },
  { name: 'quiet-soak', share: 3, steps: () => [quietSoakStep()] },
  {
    name: 'drills',
    share: 10,
    steps: ({ seed }) => shuffled(streamOf(seed, 'drills'), DRILLS).map(({ name }) => drillStep(name)),
  },
  {
    name: 'gateway-clients',
    share: 4,
    steps: ({ seed }) => [testStep(seed, 'long', ['test/compatibility/conformance/gateway-clients.long.test.ts'])],
  },
  { name: 'runtimes', share: 1, steps: ({ seed }) => [testStep(seed, 'long', [RUNTIME_TEST])] },
  { name: 'kubernetes', share: 20, steps: () => [kubernetesStep()] },
  { name: 'grpc-js', share: 4, steps: ({ seed }) => [testStep(seed, 'grpc-js', [])] },
  {
    name: 'benches',
    share: 6,
    steps: () => [
      benchStep('sdk', '3'),
      benchStep('lock', '3', ['--part', 'plain,guarded,release-op,handover']),
      benchStep('crash', '1'),
    ],
  },
  { name: 'failover', share: 3, steps: () => [benchStep('failover', '3')] },
  {
    name: 'failures',
    share: 10,
    steps: () => [benchStep('failures', '1'), benchStep('disconnect', '3'), benchStep('fleet', '1')],
  },
];

const MUTANTS_PER_STEP = 6;

function mutantSteps(seed: number): readonly Step[] {
  const tested = MUTANTS.filter(({ test }) => test !== undefined).map(({ name }) => name);
  const names = shuffled(streamOf(seed, 'planted bugs'), [...Object.keys(readKnownSeeds()), ...tested]);
  const steps = Math.ceil(names.length / MUTANTS_PER_STEP);
  return Array.from({ length: steps }, (_, place) =>
    mutantStep(names.slice(place * MUTANTS_PER_STEP, (place + 1) * MUTANTS_PER_STEP)),
  );
}

/** Returns one step for each long test file outside the simulator and the part `work`, and one for the recorded seeds, shuffled by the seed. */
function processSteps(seed: number): readonly Step[] {
  const files = readdirSync('test', { recursive: true, encoding: 'utf8' })
    .filter(
      (file) =>
        file.endsWith('.long.test.ts') && (!file.startsWith('verification/sim') || file.endsWith('sim.long.test.ts')),
    )
    .map((file) => join('test', file))
    .filter((file) => ![...FRAMEWORK_TESTS, RUNTIME_TEST].includes(file))
    .filter((file) => !WORK_TESTS.includes(file));
  return shuffled(streamOf(seed, 'processes'), files.sort()).map((file) => testStep(seed, 'long', [file]));
}
