import { setPriority } from 'node:os';

/** Whether threads may raise their priority here: only root may, and whoever has a limit that lets them. */
export function mayRaisePriority(): boolean {
  try {
    setPriority(-10);
    setPriority(0);
    return true;
  } catch {
    return false;
  }
}

/** Nice value of a measuring process. It is ahead of the members, so that it does not measure its own wait for a CPU. */
export const MEASURING_PRIORITY = -15;
