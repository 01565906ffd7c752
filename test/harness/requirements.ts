/** Conditions for `describe.runIf` and `it.runIf`. They record why tests are skipped, for the list at the end of a run. */
import { TestRunner } from 'vitest';
import { isNightly } from './seed.ts';

declare module 'vitest' {
  interface TaskMeta {
    /** The unmet requirements of a test file. */
    skipReasons?: string[];
  }
}

/** Returns `isMet`. If it is false, the current test file is listed as "needs `requirement`". */
export function needs(requirement: string, isMet: boolean): boolean {
  // Benchmarks and drills use the harness without Vitest.
  const meta = !isMet && process.env['VITEST'] === 'true' ? TestRunner.getCurrentSuite().file.meta : undefined;
  if (meta !== undefined) meta.skipReasons = [...(meta.skipReasons ?? []), `needs ${requirement}`];
  return isMet;
}

/** Like `needs`, for a requirement that CI installs. With QUORATE_CI=1 it throws, so that CI never skips the tests. */
export function needsInstalled(requirement: string, isMet: boolean, cause?: unknown): boolean {
  if (!isMet && process.env['QUORATE_CI'] === '1') throw new Error(`missing in CI: ${requirement}`, { cause });
  return needs(requirement, isMet);
}

/** The condition of tests that measure time or search for races. */
export const needsNightly = (): boolean => needs('npm run test:nightly', isNightly);

export const needsLinux = (): boolean => needs('Linux', process.platform === 'linux');

export const needsLinuxX64 = (): boolean => needsLinux() && needs('an x64 processor', process.arch === 'x64');
