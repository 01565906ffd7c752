/**
 * The program under test: Quorate, or real etcd with QUORATE_TARGET=etcd. etcd must pass too; if it fails a test,
 * suspect the test first.
 */
import { requirePeer, targetProgram } from '../../harness/etcd.ts';
import { firstSeed } from '../../harness/seed.ts';

export const subject = targetProgram;

/** Returns whether the program under test is available, for `describe.runIf`. In CI, throws if it is missing. */
export function hasSubject(): boolean {
  return requirePeer(subject);
}

/** The seed of all random choices in a run. */
export const seed = firstSeed();
