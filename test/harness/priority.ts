import { setPriority } from 'node:os';

/** Returns whether this process may raise its priority, which requires root or a sufficient RLIMIT_NICE. */
export function mayRaisePriority(): boolean {
  try {
    setPriority(-10);
    setPriority(0);
    return true;
  } catch {
    return false;
  }
}

/**
 * The nice value of a measuring process. It outranks the members, so that it does not measure its own wait for a CPU.
 */
export const MEASURING_PRIORITY = -15;
