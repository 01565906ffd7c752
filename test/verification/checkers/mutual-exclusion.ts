/**
 * Checks mutual exclusion over recorded critical sections (cycles): no two may overlap, and no increment of the
 * external counter may be lost.
 */

export interface Cycle {
  readonly worker: number;
  /** Start of the critical section, in microseconds of the machine's monotonic clock, which all processes share. */
  readonly fromUs: number;
  readonly toUs: number;
  /** The counter value that the worker read. The worker wrote this value plus one. */
  readonly read: number;
  /** The fencing token, if this kind of lock has one. It must increase with every holder. */
  readonly token: number | undefined;
  /** Whether the lease may have expired before the cycle ended. Such a cycle proves nothing about the lock. */
  readonly isOverdue: boolean;
}

export interface CheckResult {
  /** Number of increments missing from the counter. */
  readonly lost: number;
  /** One message for each pair of cycles that held the lock at the same time. */
  readonly overlaps: readonly string[];
  /** One message for each fencing token that is not greater than its predecessor. */
  readonly tokens: readonly string[];
  readonly overdue: number;
}

/** Checks the cycles. `count` is the final value of the counter, which started at 0. */
export function checkCycles(cycles: readonly Cycle[], count: number): CheckResult {
  const inOrder = cycles.toSorted((a, b) => a.fromUs - b.fromUs);
  const overlaps: string[] = [];
  const tokens: string[] = [];
  let last: Cycle | undefined;
  for (const cycle of inOrder) {
    if (last !== undefined && cycle.fromUs < last.toUs) overlaps.push(`${format(last)} and ${format(cycle)}`);
    const isAbove = last?.token === undefined || (cycle.token ?? -1) > last.token;
    if (last !== undefined && !isAbove) tokens.push(`${last.token}, then ${cycle.token}`);
    // After an overlap, compare the following cycles with the one that ends last.
    if (last === undefined || cycle.toUs >= last.toUs) last = cycle;
  }
  return {
    lost: cycles.length - count,
    overlaps,
    tokens,
    overdue: cycles.filter(({ isOverdue }) => isOverdue).length,
  };
}

function format({ worker, fromUs, toUs, read, token }: Cycle): string {
  return `worker ${worker} from ${fromUs} to ${toUs} (read ${read}, token ${token})`;
}
