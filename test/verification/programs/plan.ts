/** A generated program as plain JSON. All times are virtual milliseconds. */

export const LOCK_RUNS = ['request', 'mutex', 'cached', 'multi', 'weighted', 'semaphore'] as const;
/** These calls return a lock, so the program runs the callback itself. */
export const HANDLES = ['acquire', 'campaign'] as const;
export const WORKERS = ['queue', 'feed', 'partitions', 'workSet'] as const;
export const RECORDED = ['queue', 'feed', 'once', 'cron'] as const;
export const WITH_CALLBACK = [...LOCK_RUNS, ...WORKERS, 'lead', 'once', 'cron'] as const;
export const RECIPES = [...WITH_CALLBACK, ...HANDLES, 'registry'] as const;
export type Recipe = (typeof RECIPES)[number];

export const STEPS = ['assertHeld', 'whenHeld', 'get', 'leader', 'require', 'transact', 'fenced'] as const;
export const NESTS = ['request', 'once', 'acquire', 'cleanup'] as const;
export const CLOSERS = ['awaited', 'unawaited', 'timer', 'errorHandler', 'abortHandler'] as const;
/** A callback reads `stopSignal.aborted`, or passes that signal to a watch, a lock or a read. */
export const STOP_CHECKS = ['poll', 'watch', 'lock', 'get'] as const;

/** The wall clock at the time 0. */
export const STARTS_AT = new Date('2030-01-01T00:00:00Z');

/** An `outageGrace` that outlasts the faults of every plan. */
export const LONG_GRACE_MS = 900_000;

export interface Behavior {
  /** The duration of the work. */
  readonly ms: number;
  /** The signal whose reason the work throws. */
  readonly obeys?: 'signal' | 'stopSignal' | undefined;
  /** How the work sees its stop, after which it returns unfinished instead of obeying. Only for `RECORDED` recipes. */
  readonly quits?: (typeof STOP_CHECKS)[number] | undefined;
  /** The signal that ends a parallel loop. Without it, the callback starts no loop. */
  readonly loop?: 'signal' | 'stopSignal' | undefined;
  /** Calls `reportProgress` after each step of the work. */
  readonly reports?: boolean | undefined;
  /** The call that the work repeats. */
  readonly step?: (typeof STEPS)[number] | undefined;
  /** The recipe or `finally` block around the work. With `steal`, all callbacks of the service take the same lock. */
  readonly nest?: (typeof NESTS)[number] | 'steal' | undefined;
  /** Obeys the signal of the nested recipe instead of the callback's own. */
  readonly obeysInner?: boolean | undefined;
  /** The action after the work. `hang` and `watch` last until the faults have ended, but see `hangsForGood`. */
  readonly end?: 'throw' | 'hang' | 'watch' | 'commit' | undefined;
  /** The place from which the callback closes its client. */
  readonly close?: (typeof CLOSERS)[number] | undefined;
  /** Runs the callback behind a wrapper that ends the async stack trace. */
  readonly untraced?: boolean | undefined;
}

export interface Options {
  readonly ttl?: number;
  readonly outageGrace?: number;
  readonly timeout?: number;
  readonly jobTimeout?: number;
  readonly progressTimeout?: number;
  readonly stopTimeout?: number;
  readonly rebalanceDelay?: number;
  readonly attempts?: number;
  readonly globalConcurrency?: number;
  readonly skipDeadLetters?: boolean;
  readonly retries?: number;
  readonly steal?: boolean;
  readonly [name: string]: unknown;
}

/** A recipe that every process calls in a loop. */
export interface Service {
  readonly name: string;
  readonly recipe: Recipe;
  readonly options: Options;
  /** The number of groups over which a queue's jobs are spread. Default: the jobs have no group. */
  readonly groups?: number | undefined;
  /** Whether a queue has schedules. At most one queue of a plan has them. */
  readonly hasSchedules?: true | undefined;
  /** The callbacks use these in turn. */
  readonly behaviors: readonly Behavior[];
}

export const OUTAGES = ['down', 'quorum', 'path'] as const;
export const STOPS = ['abort', 'close', 'kill'] as const;
export const DISRUPTIONS = ['isolate', 'pause', 'steal', 'revoke', 'leaderKill', 'dropReply'] as const;
/** The writes to the keys of the work sets. `rewriteKey` stores equal bytes. */
export const EDITS = ['putKey', 'rewriteKey', 'invalidateKey', 'deleteKey'] as const;
/** The calls that change or trigger a schedule of a queue. */
export const SCHEDULE_EDITS = ['schedule', 'unschedule', 'trigger'] as const;
/** A `block` is a pause that starts during a write of a callback, because few requests are pending at any fixed time. */
export type FaultKind =
  (typeof OUTAGES | typeof STOPS | typeof DISRUPTIONS | typeof EDITS | typeof SCHEDULE_EDITS)[number] | 'block';

export interface Fault {
  readonly kind: FaultKind;
  readonly at: number;
  /** The duration of the fault, or the `timeout` of `close`. */
  readonly ms: number;
  /** Calls `close` without a `timeout`. */
  readonly omitsTimeout?: true;
  /** Selects the process, lease or item, modulo their number. */
  readonly target: number;
}

export interface Plan {
  /** Seeds the cluster's network delays and the clients' jitter. */
  readonly seed: number;
  readonly members: number;
  readonly processes: number;
  readonly services: readonly Service[];
  readonly faults: readonly Fault[];
}

export function uses(service: Pick<Service, 'recipe'>, recipes: readonly Recipe[]): boolean {
  return recipes.includes(service.recipe);
}

export function isEdit({ kind }: Fault): boolean {
  return EDITS.some((edit) => edit === kind);
}

export function isScheduleEdit({ kind }: Fault): boolean {
  return SCHEDULE_EDITS.some((edit) => edit === kind);
}

export function hasFault(plan: Plan, ...kinds: readonly FaultKind[]): boolean {
  return plan.faults.some(({ kind }) => kinds.includes(kind));
}
