/**
 * Who goes first where there is more work than processors. On Linux each thread has a priority of its own, and those that it starts begin
 * with that one.
 */
import { readdirSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { getPriority, setPriority } from 'node:os';

const USUAL = 0;
/** Above all it runs sooner when a message wakes it, and a write waits for that several times. */
const REQUESTS = -10;
/** Of the threads that collect garbage, for which that one waits. They also compile, and that must not hold it up. */
const HELPERS = -4;
/** Half of the share of who starts it. With a tenth, a backup takes a third longer. */
const LESS = 3;
/** Of the threads in which RocksDB merges its files. */
const MERGING = 'rocksdb:';
const OWN_THREADS = '/proc/self/task';

/**
 * This thread answers requests and heartbeats, and those that are there by now help it. Whoever started the process with another priority than
 * the usual one keeps it.
 */
export function answerFirst(): void {
  if (process.platform !== 'linux' || getPriority() !== USUAL) return;
  for (const thread of ownThreads()) setWherePossible(HELPERS, thread);
  setWherePossible(REQUESTS);
}

/** This thread works beside the one that answers requests, and not before other programs. */
export function letOthersGoFirst(): void {
  // Elsewhere it would count for the whole process.
  if (process.platform === 'linux') setWherePossible(less());
}

/** So do the threads that merge files. The engine has started them on behalf of this one, with its priority. */
export async function answerBeforeMerging(): Promise<void> {
  if (process.platform !== 'linux') return;
  const priority = less();
  for (const thread of ownThreads()) {
    const name = await readFile(`${OWN_THREADS}/${thread}/comm`, 'utf8').catch(() => '');
    if (name.startsWith(MERGING)) setWherePossible(priority, thread);
  }
}

/** None where the system does not tell. */
function ownThreads(): readonly number[] {
  try {
    return readdirSync(OWN_THREADS).map(Number);
  } catch {
    return [];
  }
}

function less(): number {
  return Math.max(USUAL, getPriority() + LESS);
}

/** Few may raise it, and a sandbox may forbid it altogether. All works the same without it. */
function setWherePossible(priority: number, thread = 0): void {
  try {
    setPriority(thread, priority);
  } catch {
    // As it was.
  }
}
