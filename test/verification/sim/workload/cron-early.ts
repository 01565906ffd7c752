/** Bounds how far the time that a simulated process uses for its schedules can be ahead of true time. */

/** Allows for the skew of the members' synchronized wall clocks. */
const EARLY_MS = 50;
/** The largest drift of a member's monotonic clock, at the full strength of the fault `clockRate`. */
const MEMBER_DRIFT = 0.1;
/** How much faster than the fastest member's clock the monotonic clock of an SDK process can run. */
const SDK_DRIFT = 0.011;

export interface ClockAges {
  readonly clusterAgeMs: number;
  readonly processAgeMs: number;
}

/**
 * Returns how early a process may claim a slot. `clockRate` is the strength of that fault, from 0 to 1.
 *
 * A member without recent samples from a majority of the wall clocks runs on its monotonic clock alone (adr/0042). Its
 * first reply to a new process can therefore contain drift from any time since the cluster started. The process then
 * extrapolates that reply, which adds the drift of its own clock for at most its own age.
 */
export function earlyMsMax(clockRate: number, { clusterAgeMs, processAgeMs }: ClockAges): number {
  return EARLY_MS + MEMBER_DRIFT * clockRate * clusterAgeMs + SDK_DRIFT * processAgeMs;
}
