/**
 * Checks each register for linearizability. It uses only values and real time, never the order of revisions, so a
 * member that reports wrong revisions cannot mislead it. Serializable reads and reads at old revisions are ignored.
 */
import { describeOperation } from './describe.ts';
import { type Register, type RegisterCall, registersIn, type State } from './linearizable-register.ts';
import { Search, seenBy, type Verdict } from './linearizable-search.ts';
import type { Operation } from './operation.ts';

/** Workloads must switch to a new register after this many calls, because the search is exponential. */
export const REGISTER_OPERATIONS_MAX = 200;

/** The maximum number of configurations that the search explores for one register. */
const stepsMax = 100_000;

/**
 * Returns one message for each register that is not linearizable or for which the search gave up.
 * @throws If a register has more than `REGISTER_OPERATIONS_MAX` calls.
 */
export function checkLinearizability(history: readonly Operation[]): readonly string[] {
  return registersIn(history).flatMap((register) => {
    const { key, calls, values } = register;
    if (calls.length > REGISTER_OPERATIONS_MAX) {
      throw new Error(
        `register ${key} has ${calls.length} operations, more than REGISTER_OPERATIONS_MAX = ${REGISTER_OPERATIONS_MAX}`,
      );
    }
    const verdict = new Search(calls, values.length, stepsMax).run();
    if (verdict === 'possible') return [];
    if (verdict === 'undecided')
      return [`${key}: undecided: ${stepsMax} steps were not enough to check linearizability`];
    return [complaint(register)];
  });
}

/** Describes the first response that cannot be linearized, and a state that the register could have had instead. */
function complaint({ key, calls, values }: Register): string {
  const answered = calls.filter(({ isOptional }) => !isOptional);
  const byEnd = answered.toSorted((a, b) => a.operation.endMs - b.operation.endMs);
  const search = (count: number): { verdict: Verdict; state: State } => {
    const run = new Search(onlyFirst(byEnd.slice(0, count), calls), values.length, stepsMax);
    return { verdict: run.run(), state: run.state };
  };
  let [possible, impossible] = [0, byEnd.length];
  while (impossible - possible > 1) {
    const middle = (possible + impossible) >>> 1;
    if (search(middle).verdict === 'possible') possible = middle;
    else impossible = middle;
  }
  const culprit = byEnd[possible];
  if (culprit === undefined) return `${key}: no order`;
  const name = (state: State): string => (values[state] === undefined ? 'nothing' : `${key}=${values[state]}`);
  const seen = seenBy(culprit.executions[0]);
  return (
    `${key}: ${describeOperation(culprit.operation)} is not linearizable: ` +
    `the earlier responses can leave ${name(search(possible).state)}` +
    (seen === undefined ? '' : `; ${name(seen)} was ${describeWriters(seen, calls)}`)
  );
}

/** Keeps the responses of the calls in `first`, makes all other writes optional, and drops all other reads. */
function onlyFirst(first: readonly RegisterCall[], calls: readonly RegisterCall[]): readonly RegisterCall[] {
  const answered = new Set(first);
  return calls.flatMap((call) => {
    if (answered.has(call)) return [call];
    return call.executions.some(({ sets }) => sets !== undefined) ? [{ ...call, isOptional: true }] : [];
  });
}

function describeWriters(state: State, calls: readonly RegisterCall[]): string {
  const makers = calls.filter(({ executions }) => executions.some(({ sets }) => sets === state));
  if (makers.length === 0) return state === 0 ? 'only the initial state' : 'written by no call that may have happened';
  return `made by ${makers.map(({ operation }) => describeOperation(operation)).join('; ')}`;
}
