/**
 * Sets thread priorities (nice values), so that requests come first when CPU is scarce. On Linux each thread has its
 * own nice value, and a new thread inherits its creator's.
 */
import { readdirSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { getPriority, setPriority } from 'node:os';

const DEFAULT_NICE = 0;
/** Nice value of the main thread. It mainly shortens wake-up latency, which each write pays several times. */
const MAIN_NICE = -10;
/**
 * Nice value of V8's helper threads. It is above normal priority because the main thread waits for their garbage
 * collection, and below the main thread's so that their JIT compilation does not delay it.
 */
const HELPER_NICE = -4;
/** Nice offset of background threads: about half the parent's CPU share. At a tenth, backups take a third longer. */
const BACKGROUND_OFFSET = 3;
/** Name prefix of RocksDB's compaction threads. */
const COMPACTION_THREAD = 'rocksdb:';
const OWN_THREADS = '/proc/self/task';

/** Raises the priority of all existing threads, unless the process was started with its own nice value. */
export function prioritizeMainThread(): void {
  if (process.platform !== 'linux' || getPriority() !== DEFAULT_NICE) return;
  for (const thread of ownThreads()) setWherePossible(HELPER_NICE, thread);
  setWherePossible(MAIN_NICE);
}

/** Lowers the calling worker thread's priority: it ends up below the main thread's, and never above the OS default. */
export function deprioritizeThread(): void {
  // On other platforms the call would affect the whole process.
  if (process.platform === 'linux') setWherePossible(backgroundNice());
}

/** Lowers the priority of RocksDB's compaction threads, which inherited that of the main thread. */
export async function deprioritizeCompaction(): Promise<void> {
  if (process.platform !== 'linux') return;
  const priority = backgroundNice();
  for (const thread of ownThreads()) {
    const name = await readFile(`${OWN_THREADS}/${thread}/comm`, 'utf8').catch(() => '');
    if (name.startsWith(COMPACTION_THREAD)) setWherePossible(priority, thread);
  }
}

/** Returns the ids of this process's threads, or none if `/proc` is unavailable. */
function ownThreads(): readonly number[] {
  try {
    return readdirSync(OWN_THREADS).map(Number);
  } catch {
    return [];
  }
}

function backgroundNice(): number {
  return Math.max(DEFAULT_NICE, getPriority() + BACKGROUND_OFFSET);
}

/** Sets a nice value on a best-effort basis: raising priority needs privileges, and a sandbox may forbid any change. */
function setWherePossible(priority: number, thread = 0): void {
  try {
    setPriority(thread, priority);
  } catch {
    // The thread keeps its priority.
  }
}
