/**
 * Sets thread priorities (nice values), so that requests come first when CPU is scarce. On Linux each thread has its
 * own nice value, and a new thread inherits its creator's.
 */
import { readdirSync } from 'node:fs';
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
const OWN_THREADS = '/proc/self/task';

/** Raises the priority of all existing threads, unless the process was started with its own nice value. */
export function prioritizeMainThread(): void {
  if (process.platform !== 'linux' || getPriority() !== DEFAULT_NICE) return;
  for (const thread of ownThreads()) setWherePossible(HELPER_NICE, thread);
  setWherePossible(MAIN_NICE);
}

/** Lowers the calling worker thread's priority: it ends up below the main thread's, and never above the OS default. */
export function deprioritizeThread(): void {
  const priority = backgroundPriority();
  if (priority !== undefined) setWherePossible(priority);
}

/** Returns the nice value for a background thread, or undefined where it would apply to the whole process. */
export function backgroundPriority(): number | undefined {
  return process.platform === 'linux' ? Math.max(DEFAULT_NICE, getPriority() + BACKGROUND_OFFSET) : undefined;
}

/** Returns the ids of this process's threads, or none if `/proc` is unavailable. */
function ownThreads(): readonly number[] {
  try {
    return readdirSync(OWN_THREADS).map(Number);
  } catch {
    return [];
  }
}

/** Sets a nice value on a best-effort basis: raising priority needs privileges, and a sandbox may forbid any change. */
function setWherePossible(priority: number, thread = 0): void {
  try {
    setPriority(thread, priority);
  } catch {
    // The thread keeps its priority.
  }
}
