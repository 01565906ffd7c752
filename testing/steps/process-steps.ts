/** Reports the steps of one process to `explore`, which can pause or kill the process at each of them. */
import type { Scheduler } from '../scheduler.ts';
import type { SimProcess } from '../virtual/process.ts';
import { currentPlace, type Place } from './place.ts';
import { withStatement } from './statement.ts';

/**
 * - `timer`: a timer is about to fire.
 * - `call`, `result`: tracked I/O is about to start, or to deliver its result.
 * - `check`: the process has checked a lock, and is now suspended for the first time since then.
 * - `reply`: the reply to a write is on its way. The plan derives this step from an event, and it has no number.
 */
export type StepKind = 'timer' | 'call' | 'result' | 'check' | 'reply';

export interface Step {
  readonly kind: StepKind;
  readonly place: Place;
  /** True for a call that is the first suspension after the check of a lock. */
  readonly isAfterCheck?: boolean;
  /** True for a call of a wrapped method, which can be postponed only if it returns a promise. */
  readonly mayBeSynchronous?: boolean;
  /** The wrapped method of a call or a result. */
  readonly method?: string;
  /** False for a call that cannot fail before it starts. */
  readonly canFail?: boolean;
  /** True for a call in a callback that must return to its dependency. It is no step of its own, but has a result. */
  readonly isNested?: boolean;
  /** For the result of a wrapped method: its call, if that could have been postponed. */
  readonly call?: Step | undefined;
}

/** Returns the error of a call that `explore` lets fail. */
export function brokenConnection(): Error {
  return Object.assign(new Error('the connection to the dependency broke (simulated)'), { code: 'ECONNRESET' });
}

/** Returns the `stepName` of a fault. It has no line number, so that it survives unrelated edits. */
export function nameOf({ kind, method = '' }: Step): string {
  return method === '' ? kind : `${kind} of ${method}`;
}

export function canFail({ kind, canFail }: Step): boolean {
  return kind === 'result' || (kind === 'call' && canFail === true);
}

export class ProcessSteps {
  readonly #process: SimProcess;
  readonly #scheduler: Scheduler;
  readonly #listener: (step: Step) => void;
  /** True from a fault at a step until the process resumes. */
  #isInterrupted = false;
  #check: Place | undefined;
  #isFailing = false;

  constructor(process: SimProcess, scheduler: Scheduler, listener: (step: Step) => void) {
    this.#process = process;
    this.#scheduler = scheduler;
    this.#listener = listener;
  }

  /** Reports a step. Returns true if it must wait, because a fault at this or an earlier step has stopped the process. */
  isInterruptedAt(step: Step): boolean {
    const process = this.#process;
    if (!process.isRunning) return this.#isInterrupted;
    this.#listener(step);
    if (process.isRunning) return false;
    this.#isInterrupted = true;
    process.run(() => {
      this.#isInterrupted = false;
    });
    return true;
  }

  /** Reports a step, and calls `proceed` now, after the pause that starts at this step, or never after a kill. */
  take(step: Step, proceed: () => void): void {
    if (this.isInterruptedAt(step)) this.#process.run(proceed);
    else proceed();
  }

  /** Returns the step of a call that the application is making, or has prepared at `place`. */
  callStep(
    facts: Pick<Step, 'mayBeSynchronous' | 'canFail' | 'isNested' | 'method'>,
    place: Place = currentPlace(),
    args: readonly unknown[] = [],
  ): Step {
    return {
      kind: 'call',
      place: withStatement(place, facts.method, args),
      isAfterCheck: this.#check !== undefined,
      ...facts,
    };
  }

  /** Lets the call of the current step fail. */
  failCall(): void {
    this.#isFailing = true;
  }

  /** Returns whether the call of the step that was just reported must fail. */
  takeFailure(): boolean {
    const isFailing = this.#isFailing;
    this.#isFailing = false;
    return isFailing;
  }

  /** Records that I/O has started. Its call was the first suspension after any earlier check. */
  ioStarted(): void {
    this.#check = undefined;
  }

  /** Records the check of a lock. Its step follows the running code, and precedes the requests that this code makes. */
  checked(at?: Place): void {
    if (this.#check !== undefined) return;
    this.#check = at ?? currentPlace();
    const suspended = (): void => {
      const place = this.#check;
      this.#check = undefined;
      if (place !== undefined) this.isInterruptedAt({ kind: 'check', place });
    };
    this.#scheduler.asTimer(() => this.#scheduler.time.soon(suspended));
  }
}
