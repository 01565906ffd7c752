/** The input of the cron checkers, as plain data. All times are real time in ms since the Unix epoch. */

/** A committed write to one key of a schedule. */
export interface CronWrite {
  readonly schedule: string;
  readonly revision: number;
  /** When the write was first known to be committed. */
  readonly at: number;
  /** The part of the key after the schedule's name, such as `last` or `runs/<slot>`. */
  readonly key: string;
  /** Undefined for a delete. */
  readonly value: string | undefined;
}

/** One invocation of a job's handler. */
export interface CronStart {
  readonly schedule: string;
  readonly slot: number;
  readonly attempt: number;
  readonly token: number;
  /** The name of the instance that started the job. */
  readonly by: string;
  readonly at: number;
  /** The other runs of the schedule whose locks were still valid when this one started. */
  readonly besides: readonly CronStart[];
}

export interface CronInstance {
  readonly name: string;
  readonly from: number;
  /** When the process died or began to close, or Infinity if it is still running. */
  readonly until: number;
}

/** A fault-free period in which at least one instance was running with a clock that was not behind. */
export interface FaultFreePeriod {
  readonly from: number;
  readonly until: number;
  /** The longest acceptable delay between a slot becoming due and its claim. */
  readonly takenUpMs: number;
}
