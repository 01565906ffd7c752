/**
 * The test projects. A file's suffix selects its project. All import the sources; all but `unit` also start the build.
 *
 *   unit      `*.test.ts`: fast tests of single modules, and one smoke test of a cluster. Budget: two minutes.
 *   slow      `*.slow.test.ts`: servers on loopback, child processes, large randomized runs, the checkers.
 *             QUORATE_GATE=1 omits `TOOL_TESTS`.
 *   long      `*.long.test.ts`: real processes under faults, comparisons with etcd, the simulator, the packages.
 *             QUORATE_GATE=1 limits the project to `*.gate.long.test.ts`.
 *   soak      The long test that saturates the machine and must lose no lease. It runs alone, after all others.
 *   grpc-js   The conformance suite again, on members that run with `--grpc-server=grpc-js`.
 *
 * The gate also omits the tests that have the tag `expensive`.
 */
import { availableParallelism } from 'node:os';
import { normalizePath } from 'vite';
import { defineConfig } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import { isNightly } from './test/harness/seed.ts';

/** Set by `npm run test:gate:slow`. */
const isGate = process.env['QUORATE_GATE'] === '1';
const longTests = 'test/**/*.long.test.ts';
const slowTests = 'test/**/*.slow.test.ts';
const gateTests = 'test/**/*.gate.long.test.ts';
/** The nightly search runs every long test alone, so it needs no project for this one. */
const soakTests = isNightly ? [] : ['test/verification/soak/soak.long.test.ts'];

/** The slow tests whose subject is a checker or another test tool. The gate omits them, so list no test of the product. */
const TOOL_TESTS = [
  'test/client/**/*-checker',
  'test/harness/*',
  'test/integration/e2e/history-checks',
  'test/repo/ci-summary',
  'test/verification/{bench,drills}/**/*',
  // The tests of these two models run the real state machine.
  'test/verification/checkers/!(lease-spec|session-spec)',
  'test/verification/programs/{checks,recovery/checks}',
  'test/verification/sim/exhaustive/{frontier,search}',
  'test/verification/sim/runner/*',
  'test/verification/sim/workload/faulty-watches',
].map((stem) => `${stem}.slow.test.ts`);

const root = RegExp.escape(normalizePath(import.meta.dirname));
/**
 * In slow tests, Node.js imports the product's source, which runs faster than after Vitest's transform. `vi.mock` and
 * `vi.resetModules` do not affect these modules.
 */
const server = { deps: { external: [new RegExp(`^${root}/(?:client|common|console|ctl|proto|server|testing)/`)] } };

/** Nightly runs search for races and measure latency, so each file gets the whole machine. */
const longOptions = { fileParallelism: !isNightly, testTimeout: isNightly ? 3_000_000 : 600_000 };

/** Starts the slowest files first, whatever their project, so that none of them is left running alone at the end. */
class SlowestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const rank = ({ moduleId, project }: TestSpecification): number =>
      moduleId.endsWith('/sim.long.test.ts') ? 0 : ['long', 'grpc-js', 'slow', 'unit'].indexOf(project.name) + 1;
    return (await super.sort(files)).toSorted((a, b) => rank(a) - rank(b));
  }
}

export default defineConfig({
  // The examples and benchmarks import `quorate`, which tsconfig.json maps to its source.
  resolve: { tsconfigPaths: true },
  test: {
    // The native storage bindings load once per process, and not at all in a second thread.
    pool: 'forks',
    // Test files share no state, and a process for each file would cost more than most of them.
    isolate: false,
    // The workers share the cores, so these flags minimize the CPU time of garbage collection instead of its pauses.
    execArgv: [
      '--max-semi-space-size=64',
      '--min-semi-space-size=64',
      '--initial-old-space-size=1024',
      '--single-threaded-gc',
    ],
    tags: [{ name: 'expensive', description: 'Takes several seconds. The gate omits it.' }],
    // Shares transformed modules between projects and runs. Otherwise each project transforms the same sources again.
    fsModuleCache: true,
    // Tests of real processes often wait for timers, and one more worker uses that time. With two more, they are flaky.
    maxWorkers: availableParallelism() + 1,
    sequence: { sequencer: SlowestFirst },
    setupFiles: ['test/harness/setup.ts'],
    // With NODE_EXTRA_CA_CERTS, every Node.js process spends 0.1 s of CPU time on parsing root certificates. Only npm
    // needs the variable, and gets it from `npmEnvironment` in test/harness/package.ts.
    env: { NODE_EXTRA_CA_CERTS: '', REGISTRY_CA_CERTS: process.env['NODE_EXTRA_CA_CERTS'] ?? '' },
    // Timeouts only catch hangs. They are generous, because the machine may be busy.
    expect: { poll: { timeout: 60_000 } },
    testTimeout: isNightly ? 600_000 : 120_000,
    hookTimeout: 120_000,
    projects: [
      { extends: true, test: { name: 'unit', include: ['test/**/*.test.ts'], exclude: [slowTests, longTests] } },
      { extends: true, test: { server, name: 'slow', include: [slowTests], exclude: isGate ? TOOL_TESTS : [] } },
      {
        extends: true,
        test: { ...longOptions, name: 'long', include: [isGate ? gateTests : longTests], exclude: soakTests },
      },
      { extends: true, test: { ...longOptions, name: 'soak', include: soakTests, sequence: { groupOrder: 1 } } },
      {
        extends: true,
        test: {
          ...longOptions,
          name: 'grpc-js',
          include: ['test/compatibility/conformance/**/*.long.test.ts'],
          env: { QUORATE_GRPC_SERVER: 'grpc-js' },
        },
      },
    ],
  },
});
