/** The life of one callback of the application, as a state machine. `supervise` reports the events and performs the effects. */
import type { WorkKind } from './work-fate.ts';

/** The differences between the recipes. With `leave`, the recipe continues although its callback still runs. */
export interface Policy {
  /** The default of the option `stopTimeout`. */
  readonly stopTimeout: number;
  readonly afterStopTimeout: 'wait' | 'leave';
  readonly afterStall: 'wait' | 'leave';
  /** An overrun is a callback that still runs some seconds after the loss of its ownership. */
  readonly afterOverrun: 'wait' | 'leave';
  /**
   * The scope that an overrunning callback blocks: only its own `call`, or the `work`, which this process cannot do again until
   * the callback has ended.
   */
  readonly blocks: 'nothing' | 'call' | 'work';
  /** Whether a return records the work as done. An `earlyReturn` is then an interruption. */
  readonly isRecorded: boolean;
  /** The ends of the callback that abort its signals, so that nothing that it has started keeps working. */
  readonly abortsAfter: 'nothing' | 'failure' | 'anyEnd';
  /** The row of `work-fate.ts` that classifies the errors. Without one, every error is a failure. */
  readonly errors: WorkKind | undefined;
}

const LOCK: Policy = {
  stopTimeout: Infinity,
  afterStopTimeout: 'wait',
  afterStall: 'wait',
  afterOverrun: 'wait',
  blocks: 'call',
  isRecorded: false,
  abortsAfter: 'nothing',
  errors: undefined,
};
const TASK: Policy = { ...LOCK, isRecorded: true, abortsAfter: 'failure' };
const TERM: Policy = { ...LOCK, afterOverrun: 'leave', blocks: 'work', abortsAfter: 'anyEnd' };
const ITEM: Policy = { ...LOCK, stopTimeout: 10_000, afterStall: 'leave', blocks: 'nothing', abortsAfter: 'failure' };

export const POLICIES: { readonly [Kind in WorkKind | 'lock' | 'webLock']: Policy } = {
  lock: LOCK,
  webLock: { ...LOCK, afterOverrun: 'leave', blocks: 'nothing' },
  term: { ...TERM, errors: 'term' },
  graceTerm: { ...TERM, errors: 'graceTerm' },
  // The function runs inside the callback of a lock, which also stores the result, and has the `stopTimeout`.
  once: { ...TASK, blocks: 'nothing', errors: 'once' },
  cronRun: { ...TASK, afterStopTimeout: 'leave', afterStall: 'leave', errors: 'cronRun' },
  job: { ...TASK, stopTimeout: 30_000, afterStall: 'leave', blocks: 'nothing', errors: 'job' },
  batch: { ...TASK, stopTimeout: 30_000, blocks: 'work', errors: 'batch' },
  partition: { ...ITEM, errors: 'partition' },
  item: { ...ITEM, errors: 'item' },
};

/**
 * - `running`, `stopping`: the callback owns its work, before and after a stop.
 * - `lost`, `lostAndStopping`: another process may have the work.
 * - `stalled`: the callback has exceeded a time limit, and its recipe waits for it.
 * - `left`: the callback still runs, and its recipe has continued.
 */
export type Phase = 'running' | 'stopping' | 'lost' | 'lostAndStopping' | 'stalled' | 'left' | 'ended';

/** `removal` is a loss after which the recipe must not wait, because an operator has taken a job out of its slot. */
export type OwnershipEvent = 'stop' | 'loss' | 'removal';

/**
 * - `stall`: `jobTimeout` or `progressTimeout` has passed. It is a `hang` if the callback has nothing left to give up.
 * - `stopTimeout`, `overrun`: the timer of a stop or a loss has fired.
 * - `earlyReturn`: the callback has returned after a stop that may have ended it, and has not committed a result.
 */
export type CallbackEvent =
  OwnershipEvent | ('progress' | 'stall' | 'hang' | 'stopTimeout' | 'overrun') | ('return' | 'earlyReturn' | 'throw');

/**
 * - `beginStop`: record whether the callback itself has begun the stop, and start its `stopTimeout`.
 * - `skipStopTimeout`: let a finite `stopTimeout` pass now, because the callback has nothing left to keep.
 * - `forfeit`, `forfeitStalled`: abort the signals, and give the ownership up.
 * - `reportHang`: register the locks and the call that the callback holds up as reasons for a restart.
 * - `reportOverrun`: register the callback as abandoned.
 */
export type Effect =
  | ('beginStop' | 'skipStopTimeout' | 'startOverrunTimer' | 'restartDeadline')
  | ('forfeit' | 'forfeitStalled' | 'abortSignals')
  | ('reportHang' | 'reportOverrun' | 'logLateError');

/** With `interrupted`, the callback counts as having thrown the reason of its stop. `work-fate.ts` refines `failed`. */
export type Ending = 'done' | 'failed' | 'interrupted' | 'stalled' | 'overrun';

export interface Step {
  readonly next: Phase;
  readonly effects: readonly Effect[];
  /** Set in the one step with which the recipe continues. */
  readonly end?: Ending;
}

export function step(policy: Policy, phase: Phase, event: CallbackEvent): Step {
  if (phase === 'ended') return { next: phase, effects: [] };
  if (phase === 'left') return stepAfterLeaving(event);
  const isOwner = phase === 'running' || phase === 'stopping';
  switch (event) {
    case 'stop':
      if (phase === 'running') return { next: 'stopping', effects: ['beginStop'] };
      return phase === 'lost' ? loseAndStop(policy, []) : { next: phase, effects: [] };
    case 'loss': {
      const hasOverrun = policy.afterOverrun === 'leave' || policy.blocks !== 'nothing';
      const effects: readonly Effect[] = hasOverrun ? ['startOverrunTimer'] : [];
      if (phase === 'stopping') return loseAndStop(policy, effects);
      return { next: phase === 'running' ? 'lost' : phase, effects };
    }
    case 'removal':
      return { next: 'left', effects: [], end: 'overrun' };
    case 'progress':
      return { next: phase, effects: phase === 'stalled' ? [] : ['restartDeadline'] };
    case 'stall': {
      if (phase === 'stalled') return { next: phase, effects: [] };
      const effects: readonly Effect[] = ['reportHang', 'forfeitStalled'];
      return policy.afterStall === 'leave' ? { next: 'left', effects, end: 'stalled' } : { next: 'stalled', effects };
    }
    case 'hang':
      return { next: phase, effects: ['reportHang'] };
    case 'stopTimeout': {
      const effects: readonly Effect[] = isOwner ? ['forfeit'] : [];
      if (policy.afterStopTimeout === 'leave') return { next: 'left', effects, end: 'overrun' };
      return { next: isOwner ? 'lostAndStopping' : phase, effects };
    }
    case 'overrun': {
      const effects: readonly Effect[] = policy.blocks === 'nothing' ? [] : ['reportOverrun'];
      return policy.afterOverrun === 'leave' ? { next: 'left', effects, end: 'overrun' } : { next: phase, effects };
    }
    case 'throw':
      return finish(policy, 'failed');
    default:
      if (phase === 'stalled') return finish(policy, 'stalled');
      // After a loss, the cluster decides whether the work can still be recorded.
      return finish(policy, event === 'earlyReturn' && isOwner && policy.isRecorded ? 'interrupted' : 'done');
  }
}

function stepAfterLeaving(event: CallbackEvent): Step {
  if (event === 'throw') return { next: 'ended', effects: ['logLateError'] };
  if (event === 'return' || event === 'earlyReturn') return { next: 'ended', effects: [] };
  if (event === 'progress') return { next: 'left', effects: ['restartDeadline'] };
  return { next: 'left', effects: event === 'stall' || event === 'hang' ? ['reportHang'] : [] };
}

function loseAndStop(policy: Policy, effects: readonly Effect[]): Step {
  const skips = policy.afterStopTimeout === 'leave';
  return { next: 'lostAndStopping', effects: skips ? [...effects, 'skipStopTimeout'] : effects };
}

function finish({ abortsAfter }: Policy, end: Ending): Step {
  const aborts = abortsAfter === 'anyEnd' || (abortsAfter === 'failure' && end !== 'done');
  return { next: 'ended', effects: aborts ? ['abortSignals'] : [], end };
}
