/** The arguments of `supervise`: the ownership of a recipe's callback, and the callback's limits. */
import type { Lease } from '../../api/lease.ts';
import type { OwnershipEvent } from '../../core/callback-fate.ts';
import type { Cause } from '../../core/work-fate.ts';
import type { Traced } from './callback-trace.ts';
import type { NestedLock } from './nested-locks.ts';
import type { RunningTasks, Task } from './running-tasks.ts';
import type { CallbackReport, WorkReports } from '../reports/work-reports.ts';
import type { RegistryDeps } from './unfinished-callbacks.ts';

export interface SupervisorDeps extends RegistryDeps {
  readonly tasks: RunningTasks;
  readonly reports?: WorkReports;
}

/** The limits of a callback, as the application has set them. The times are milliseconds. */
export interface Limits {
  /** Stops the callback. */
  readonly signal?: AbortSignal | undefined;
  readonly stopTimeout?: number | undefined;
  /** How long the callback may run after a loss. */
  readonly overrunTimeout?: number | undefined;
  readonly jobTimeout?: number | undefined;
  readonly progressTimeout?: number | undefined;
}

export function hasLimit({ jobTimeout, progressTimeout }: Limits): boolean {
  return (jobTimeout ?? Infinity) < Infinity || (progressTimeout ?? Infinity) < Infinity;
}

export interface Stall {
  /** The option whose limit has passed. */
  readonly option: 'jobTimeout' | 'progressTimeout';
  /** Describes the stall in an error message. */
  readonly detail: string;
}

/** The lock, term, job, batch or partition of one callback. */
export interface Owned {
  readonly deps: SupervisorDeps;
  readonly lease: Lease;
  /** The argument of the callback. Its signals are read only when needed, because most owners create them lazily. */
  readonly handle: { readonly signal: AbortSignal; readonly stopSignal: AbortSignal };
  /** The object that receives the calls of `reportProgress`. Default: `handle`. */
  readonly progressHandle?: object;
  /** Ends the supervisor's waits for the cluster and for an earlier callback. Default: the `stopSignal` of `handle`. */
  readonly waitSignal?: AbortSignal;
  /** The lock that a stall releases. */
  readonly lock?: NestedLock | undefined;
  /** Represents recorded work to `client.close`. */
  readonly task?: Task | undefined;

  /** Names the work in the log, such as `the feed "mail"`. */
  readonly describe: () => string;
  /** Identifies the work across leases. Work without a name waits for no earlier callback. */
  readonly name?: string | undefined;
  /** The subject of `Stall.detail`. Default: `the callback`. */
  readonly subject?: string;
  /** Names the work in the report of a stall to the cluster. */
  readonly identify: () => CallbackReport;
  /** Describes the callback to tracers. Without it, the callback stays in the trace of its caller. */
  readonly traced?: (() => Traced) | undefined;

  /** Reports an earlier stop at once, and each later event until the returned function is called. */
  readonly observe: (listener: (event: OwnershipEvent) => void) => () => void;
  /** Returns false if the callback has nothing left to give up, so that a time limit no longer applies. */
  readonly canStall: () => boolean;
  /** Returns whether the application has used `handle.stopSignal`, without creating that signal. Default: false. */
  readonly hasUsedStop?: () => boolean;
  /** Returns whether the callback itself has begun its stop. Default: whether the stop is reported in its async context. */
  readonly hasBegunStop?: () => boolean;
  /** Returns whether a callback that has returned `result` is done, even if a stop may have ended it early. */
  readonly hasCommitted?: (result: unknown) => boolean;
  /** Returns whether a loss or a stop has preceded `error`. */
  readonly causeOf?: (error: unknown) => Cause | undefined;
  /** The number of this work's earlier errors that were excused. */
  readonly excuses?: number;
  /** Returns whether a restart of the process would let the work continue while the callback blocks it. Default: never. */
  readonly needsRestart?: () => boolean;

  /** Aborts `stopSignal`. It is needed for `Limits.signal`. */
  readonly requestStop?: (reason: unknown) => void;
  /** Aborts the signals, and gives the ownership up. */
  readonly forfeit: (detail: string) => void;
  /** Replaces `forfeit` after a stall. */
  readonly onStall?: (stall: Stall) => void;
  /** Aborts the signals of a callback that has ended, with a reason for which `isLockLost` is false. */
  readonly abortSignals?: () => void;
  /** Returns the error of an `overrun`. Default: the reason of the callback's `signal`. */
  readonly overrunError?: () => Error;
  /** Receives the error of a callback that the recipe no longer waits for. */
  readonly onLateError?: ((error: unknown) => void) | undefined;
}

/** Work whose callback starts after a wait. */
export interface Startable extends Owned {
  /** Is called in the same tick as the callback, with the time that an earlier callback has cost. */
  readonly mayStart: (waitedMs: number) => boolean;
}
