/**
 * Checks a history recorded from real processes, with the simulator's checkers and against each member's final data.
 * The functions are pure, and history-checks.slow.test.ts injects a fault for every check.
 */
import type { AppendRecord } from '../../verification/checkers/append-op.ts';
import { checkHistory } from '../../verification/checkers/check-history.ts';
import { describeKeyValue, describeOperation } from '../../verification/checkers/describe.ts';
import type { FinalHistory } from '../../verification/checkers/final-history.ts';
import type { KeyValue, Operation } from '../../verification/checkers/operation.ts';
import { isAnswered, putsOf, stepsOf } from '../../verification/checkers/operation-facts.ts';

export interface Evidence {
  readonly operations: readonly Operation[];
  readonly appends: readonly AppendRecord[];
  /** Each member's full write history up to one common revision, by member name. */
  readonly members: Readonly<Record<string, FinalHistory>>;
  /** The revision of the empty store. The first write creates the next revision. */
  readonly firstRevision: number;
}

/** Returns one message per violation, prefixed with the checker's name. */
export function violationsOf({ operations, appends, members, firstRevision }: Evidence): readonly string[] {
  const [first] = Object.entries(members);
  if (first === undefined) throw new Error('nothing to check: no member');
  const judged = checkHistory(operations, { appends, finalHistory: first[1], firstRevision });
  const promised = operations.flatMap(promisesOf);
  const possible = new Set(operations.flatMap(possiblePuts));
  return [
    ...judged.map(({ checker, message }) => `${checker}: ${message}`),
    ...Object.entries(members).flatMap((member) => [
      ...lost(member, promised),
      ...phantoms(member, possible),
      ...differences(member, first),
    ]),
  ];
}

type Held = readonly [name: string, history: FinalHistory];

interface Promised {
  readonly operation: Operation;
  readonly put: string;
  readonly revision: number;
}

/** Returns the puts of an operation that were acknowledged to its client. */
function promisesOf(operation: Operation): readonly Promised[] {
  if (!isAnswered(operation)) return [];
  const { revision } = operation.outcome;
  return stepsOf(operation).flatMap(([op]) =>
    op.kind === 'put' ? [{ operation, put: nameOf(op.key, op.value), revision }] : [],
  );
}

/** Returns the puts of an operation that may have been applied: acknowledged, or with an unknown outcome. */
function possiblePuts(operation: Operation): readonly string[] {
  if (isAnswered(operation)) return promisesOf(operation).map(({ put }) => put);
  if (operation.outcome.kind === 'failed') return [];
  return putsOf(operation.call).map(({ key, value }) => nameOf(key, value));
}

function lost([name, history]: Held, promised: readonly Promised[]): readonly string[] {
  const held = new Map(allOf(history).map((kv) => [nameOf(kv.key, kv.value), kv.modRevision]));
  return promised.flatMap(({ operation, put, revision }) => {
    const at = held.get(put);
    if (at === revision) return [];
    const actual = at === undefined ? 'lacks the write' : `has the write at revision ${at}`;
    return [`members: ${describeOperation(operation)}: ${name} ${actual}`];
  });
}

/** Reports the values in a member's history that no client wrote. */
function phantoms([name, history]: Held, possible: ReadonlySet<string>): readonly string[] {
  return allOf(history)
    .filter(({ key, value }) => !possible.has(nameOf(key, value)))
    .map((kv) => `members: ${name} has ${describeKeyValue(kv)}, which nobody wrote`);
}

function differences([name, history]: Held, [firstName, firstHistory]: Held): readonly string[] {
  const [ours, theirs] = [allOf(firstHistory), allOf(history)];
  for (let index = 0; index < Math.max(ours.length, theirs.length); index += 1) {
    const [our, their] = [describeKeyValue(ours[index]), describeKeyValue(theirs[index])];
    if (our !== their) return [`members: ${firstName} has ${our}, ${name} has ${their}`];
  }
  return [];
}

function allOf({ current, past }: FinalHistory): readonly KeyValue[] {
  return [...past, ...current];
}

function nameOf(key: string, value: string): string {
  return `${key}=${value}`;
}
