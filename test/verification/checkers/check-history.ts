/** Runs all checkers that apply to a key-value history. */
import { checkAppendCycles } from './append-cycles.ts';
import type { AppendRecord } from './append-op.ts';
import type { FinalHistory } from './final-history.ts';
import { checkLinearizability } from './linearizable.ts';
import type { Operation } from './operation.ts';
import { checkRevisionOrder } from './revision-order.ts';

export interface HistoryViolation {
  readonly checker: 'revision order' | 'linearizability' | 'append cycles';
  /** Names the client, the call and the evidence that contradicts it. */
  readonly message: string;
}

export interface HistoryContext {
  /** The list-append transactions among the operations, as their clients recorded them. */
  readonly appends?: readonly AppendRecord[];
  readonly finalHistory?: FinalHistory;
  /** The revision of the empty store at the start of the history. Default: 1. */
  readonly firstRevision?: number;
}

/**
 * Returns the violations in a history, which must contain every write that any client sent. Keys that start with `r`
 * are checked as registers.
 * @throws If a register has more than 200 operations.
 */
export function checkHistory(
  history: readonly Operation[],
  { appends = [], finalHistory, firstRevision }: HistoryContext = {},
): readonly HistoryViolation[] {
  const said = (checker: HistoryViolation['checker'], messages: readonly string[]): readonly HistoryViolation[] =>
    messages.map((message) => ({ checker, message }));
  return [
    ...said('revision order', checkRevisionOrder(history, { finalHistory, firstRevision })),
    ...said('linearizability', checkLinearizability(history)),
    ...said('append cycles', checkAppendCycles(appends)),
  ];
}
