/** The result of one run. It is plain data, because workers send it to the parent as JSON. */
import type { FaultKind, Plan } from '../plan/plan-types.ts';

export interface Violation {
  /** The name of the check that failed. */
  readonly checker: string;
  readonly message: string;
  /** When the violation was detected, in virtual ms. */
  readonly atMs: number;
}

export interface SeedResult {
  readonly plan: Plan;
  /** A hash of all traced events. Identical runs have identical hashes. */
  readonly traceHash: string;
  readonly virtualMs: number;
  readonly events: number;
  /** How often each kind of fault was actually injected. */
  readonly faults: Readonly<Record<FaultKind, number>>;
  /** Coverage counters, such as elections, installed snapshots and operations by outcome. */
  readonly counts: Readonly<Record<string, number>>;
  readonly violation: Violation | undefined;
}

export interface RunOptions {
  /** Receives each line of the trace. Without it, events are only hashed. */
  readonly trace?: (line: string) => void;
}
