/**
 * The test projects. All of them import the sources; `integration` and `long` also start the build in `dist/`.
 *
 *   unit          `npm test`: fast tests of single modules, and one smoke test of a cluster. Budget: one minute.
 *   integration   Every other `*.test.ts`: servers on loopback, child processes, large randomized runs, the checkers.
 *   long          `*.long.test.ts`: real processes under faults, comparisons with etcd, the simulator, the packages.
 */
import { readdirSync } from 'node:fs';
import { defineConfig } from 'vitest/config';
import { isExploring } from './test/harness/seed.js';

const longTests = 'test/**/*.long.test.ts';
const unitFolders = [
  /^server\/(config|lib|member|metrics|node|raft|rpc\/framing|state|stats|storage|testing|watch|wiring)\//,
  /^client\/(calls|core|lib|wire)\//,
  /^smoke\./,
];
/** Files in those folders that take many seconds or exercise a real storage engine. */
const slowFiles = [
  /\.long\./,
  /^server\/node\/power-cut\./,
  /^server\/raft\/random\./,
  /^server\/storage\/(corruption\/|engine\/files\/|on-disk\.)/,
];
const unitTests = readdirSync(new URL('test', import.meta.url), { recursive: true, encoding: 'utf8' })
  .map((file) => file.replaceAll('\\', '/'))
  .filter((file) => file.endsWith('.test.ts') && unitFolders.some((folder) => folder.test(file)))
  .filter((file) => !slowFiles.some((slow) => slow.test(file)))
  .map((file) => `test/${file}`);

export default defineConfig({
  // Under this export condition, our packages resolve to their sources.
  ssr: { resolve: { conditions: ['quorate-source', 'node', 'development|production'] } },
  test: {
    // The native storage bindings load once per process, and not at all in a second thread.
    pool: 'forks',
    // Test files share no state, and a process for each file would cost more than most of them.
    isolate: false,
    // Vitest's default leaves one core idle.
    maxWorkers: '100%',
    setupFiles: ['test/harness/fast-check-seed.ts'],
    // Timeouts only catch hangs. They are generous, because the machine may be busy.
    expect: { poll: { timeout: 60_000 } },
    testTimeout: isExploring ? 600_000 : 120_000,
    hookTimeout: 120_000,
    projects: [
      { extends: true, test: { name: 'unit', include: unitTests } },
      {
        extends: true,
        test: { name: 'integration', include: ['test/**/*.test.ts'], exclude: [longTests, ...unitTests] },
      },
      {
        extends: true,
        test: {
          name: 'long',
          include: [longTests],
          // Exploratory runs search for races and measure latency, so each file gets the whole machine.
          fileParallelism: !isExploring,
          testTimeout: isExploring ? 3_000_000 : 600_000,
        },
      },
    ],
  },
});
