/** Decides how `lead` continues when the callback of a term has ended. `Election` finds the facts and performs the effects. */
import type { ErrorFate } from './work-fate.ts';

/** The facts at the end of the callback. */
export interface EndedTerm {
  /** The callback has returned (`done`), has outlived its term by `stopTimeout` (`overrun`), or has thrown an error with this fate. */
  readonly end: 'done' | 'overrun' | ErrorFate;
  /** The callback has exceeded its `progressTimeout`. */
  readonly hasStalled: boolean;
  /** `client.close` has stopped the term. */
  readonly isClosing: boolean;
  /** The `signal` option of `lead` has aborted. */
  readonly isCanceled: boolean;
  /** The term was already lost when the callback threw. */
  readonly hasThrownAfterLoss: boolean;
  /** The error reports a lost lock, which can be the term or another lock. */
  readonly isLockLost: boolean;
  /** `lead` has the option `restart`. */
  readonly restarts: boolean;
}

/** The facts after the resignation. */
export interface Resignation {
  /** The cluster had already removed the term, as after a forced release. */
  readonly wasRemoved: boolean;
  /** `client.close` has stopped the term, before or during the resignation. */
  readonly isClosing: boolean;
  /** The error was logged when the callback threw it. */
  readonly isErrorLogged: boolean;
}

/**
 * - `reportFailure`: report the error to the cluster. Only the first report of a term counts.
 * - `abortLostSignal`: abort `lostSignal` after the resignation, because this process stays a candidate.
 * - `warn`: log the error as the reason for a new campaign.
 * - `logLateError`: log an error that no caller receives.
 */
export type TermEffect = 'reportFailure' | 'abortLostSignal' | 'warn' | 'logLateError';

export interface TermDecision {
  readonly effects: readonly TermEffect[];
  /**
   * - `resign`: resign, and continue with `afterResignation`.
   * - `useResult`: return the callback's result, if the term was held until the callback returned.
   * - `campaign`: campaign again. A closing client rejects that campaign.
   * - `reject`, `rejectWithStall`: throw the callback's error, or the error of its stall. The option `restart` handles both.
   */
  readonly next: 'resign' | 'useResult' | 'campaign' | 'reject' | 'rejectWithStall';
}

/** The first case that applies decides. */
export function afterCallback(term: EndedTerm): TermDecision {
  if (term.end === 'overrun') return { effects: [], next: 'resign' };
  // A stall is a failure of the work, however the callback has ended since.
  if (term.hasStalled && !term.isClosing) return { effects: [], next: 'rejectWithStall' };
  if (term.end === 'done') return { effects: [], next: 'useResult' };
  if (term.isCanceled) return { effects: [], next: 'resign' };
  if (term.hasThrownAfterLoss) return { effects: [], next: 'campaign' };
  if (term.isClosing) return { effects: [], next: 'resign' };
  if (term.end !== 'failed') return { effects: ['abortLostSignal'], next: 'resign' };

  const effects: TermEffect[] = [];
  // The report precedes the resignation, because the process may exit as soon as `lead` rejects. Only the resignation
  // shows whether a lost lock is a failure.
  if (!term.isLockLost) effects.push('reportFailure');
  if (term.restarts) effects.push('abortLostSignal');
  return { effects, next: 'resign' };
}

/** The first case that applies decides. */
export function afterResignation(term: EndedTerm, resignation: Resignation): TermDecision {
  if (term.end === 'overrun') return { effects: [], next: 'reject' };
  if (term.isCanceled) return rejectUnlessClosing(resignation, []);
  if (term.end !== 'failed') return { effects: ['warn'], next: 'campaign' };
  // A fence can report a forced release before the cluster does.
  if (resignation.wasRemoved && term.isLockLost) return { effects: ['warn'], next: 'campaign' };
  if (resignation.wasRemoved || term.isClosing) return rejectUnlessClosing(resignation, []);
  return rejectUnlessClosing(resignation, ['reportFailure']);
}

/** On a closing client, the error of the callback is only logged. */
function rejectUnlessClosing({ isClosing, isErrorLogged }: Resignation, effects: readonly TermEffect[]): TermDecision {
  if (!isClosing) return { effects, next: 'reject' };
  return { effects: isErrorLogged ? effects : [...effects, 'logLateError'], next: 'campaign' };
}
