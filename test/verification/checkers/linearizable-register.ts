/**
 * Projects a history onto single keys, each modeled as a register that holds one value or is empty. Revisions serve
 * only to identify values: a comparison on a mod revision becomes a comparison on the value seen at that revision.
 */
import type { Compare, Operation, OpAnswer, TxnOp } from './operation.ts';
import { type Answered, isAnswered, isFitting, isSerializable, stepsOf } from './operation-facts.ts';

/** The content of a register: 0 means empty, and any other number identifies a value. */
export type State = number;
export const absent: State = 0;

/**
 * A predicate on the register: its result is `there` in state `of`, and `elsewhere` otherwise. Undefined means unknown.
 */
export interface Guard {
  readonly of: State;
  readonly there: boolean | undefined;
  readonly elsewhere: boolean | undefined;
}

/** One possible execution of a call: its preconditions and its effect on the register. */
export interface Execution {
  /** None of these guards may be false before the call. */
  readonly all: readonly Guard[];
  /** At least one of these guards must not be true before the call. An empty list imposes no condition. */
  readonly notAll: readonly Guard[];
  /** The new state, or undefined if the call does not change the register. */
  readonly sets: State | undefined;
}

/** A completed call has one possible execution. An indeterminate call has one for each branch that writes. */
export interface RegisterCall {
  readonly operation: Operation;
  readonly executions: readonly Execution[];
  /** True for an indeterminate call, which may take effect at any time after its invocation, or never. */
  readonly isOptional: boolean;
}

export interface Register {
  readonly key: string;
  /** Sorted by invocation time. */
  readonly calls: readonly RegisterCall[];
  /** The value of each state, indexed by `State`. */
  readonly values: readonly (string | undefined)[];
}

const prefix = 'r';
const impossible: Guard = { of: absent, there: false, elsewhere: false };
const isAbsent: Guard = { of: absent, there: true, elsewhere: false };
const isPresent: Guard = { of: absent, there: false, elsewhere: true };

/** Returns a register for each key that starts with `r` and that some call names individually. */
export function registersIn(history: readonly Operation[]): readonly Register[] {
  const builders = new Map<string, RegisterBuilder>();
  const happened = history.filter((operation) => operation.outcome.kind !== 'failed');
  for (const { call } of happened) {
    for (const key of namesIn(call)) if (!builders.has(key)) builders.set(key, new RegisterBuilder(key));
  }
  for (const operation of happened) collectRevisions(builders, operation);
  for (const operation of happened.toSorted((a, b) => a.startMs - b.startMs)) {
    if (isSerializable(operation)) continue;
    for (const key of touchedBy(operation, builders)) builders.get(key)?.add(operation);
  }
  return [...builders.values()].map((builder) => builder.register());
}

export function truth({ of, there, elsewhere }: Guard, state: State): boolean | undefined {
  return state === of ? there : elsewhere;
}

/** Returns whether the operation has a response of the right shape. Other responses are treated as indeterminate. */
function hasValidResponse(operation: Operation): operation is Answered {
  return isAnswered(operation) && isFitting(operation.call, operation.outcome.answer);
}

interface Interval {
  readonly key: string;
  readonly rangeEnd?: string;
}

function intervalsIn(call: Operation['call']): readonly (Compare | TxnOp)[] {
  if (call.kind === 'compact' || call.kind === 'leaseEnd') return [];
  return call.kind === 'txn' ? [...call.compares, ...call.success, ...call.failure] : [call];
}

function namesIn(call: Operation['call']): readonly string[] {
  return intervalsIn(call).flatMap((named) => (named.key.startsWith(prefix) && isOne(named) ? [named.key] : []));
}

/** Returns the registers that an operation affects. Multi-key reads are ignored, but multi-key deletes count. */
function touchedBy({ call, outcome }: Operation, registers: ReadonlyMap<string, unknown>): ReadonlySet<string> {
  if (outcome.kind === 'ok' && outcome.answer.kind === 'leaseEnd') return new Set(outcome.answer.keys);
  const touched = new Set(namesIn(call));
  for (const named of intervalsIn(call)) {
    if (!('kind' in named) || named.kind !== 'deleteRange' || isOne(named)) continue;
    for (const key of registers.keys()) if (covers(named, key)) touched.add(key);
  }
  return touched;
}

function isOne(named: Interval): boolean {
  return (named.rangeEnd ?? '') === '';
}

function covers({ key: from, rangeEnd = '' }: Interval, key: string): boolean {
  if (rangeEnd === '') return key === from;
  return key >= from && (rangeEnd === '\0' || key < rangeEnd);
}

function collectRevisions(builders: ReadonlyMap<string, RegisterBuilder>, operation: Operation): void {
  if (!hasValidResponse(operation)) return;
  for (const [op, answer] of stepsOf(operation)) {
    if (op.kind === 'put') builders.get(op.key)?.revisions.add(operation.outcome.revision, op.value);
    if (answer.kind !== 'range') continue;
    for (const { key, modRevision, value } of answer.kvs) builders.get(key)?.revisions.add(modRevision, value);
  }
}

/** Maps revisions to the values written at them, where all responses agree. */
class Revisions {
  readonly #values = new Map<number, Set<string>>();
  readonly #revisions = new Map<string, Set<number>>();

  add(revision: number, value: string): void {
    addTo(this.#values, revision, value);
    addTo(this.#revisions, value, revision);
  }

  valueAt(revision: number): string | undefined {
    const [value, ...others] = this.#values.get(revision) ?? [];
    if (value === undefined || others.length > 0) return undefined;
    return this.#revisions.get(value)?.size === 1 ? value : undefined;
  }
}

function addTo<Key, Item>(map: Map<Key, Set<Item>>, key: Key, item: Item): void {
  const items = map.get(key);
  if (items === undefined) map.set(key, new Set([item]));
  else items.add(item);
}

/** Builds the register history of one key. `revisions` must be complete before the first call is added. */
class RegisterBuilder {
  readonly revisions = new Revisions();
  readonly #key: string;
  readonly #states = new Map<string, State>();
  readonly #calls: RegisterCall[] = [];

  constructor(key: string) {
    this.#key = key;
  }

  register(): Register {
    return { key: this.#key, calls: this.#calls, values: [undefined, ...this.#states.keys()] };
  }

  add(operation: Operation): void {
    const isOptional = !hasValidResponse(operation);
    const executions = isOptional
      ? this.#executionsOf(operation.call).filter(({ sets }) => sets !== undefined)
      : [this.#executionOf(operation)];
    const says = ({ all, notAll, sets }: Execution): boolean =>
      all.length > 0 || notAll.length > 0 || sets !== undefined;
    if (executions.some(says)) this.#calls.push({ operation, executions, isOptional });
  }

  /** Returns the execution that the operation's response implies. */
  #executionOf(operation: Answered): Execution {
    const { call, outcome } = operation;
    const { shows, sets } = this.#effectOf(stepsOf(operation));
    if (call.kind !== 'txn' || outcome.answer.kind !== 'txn') return { all: shows, notAll: [], sets };
    const { all, notAll } = this.#condition(call.compares, outcome.answer.succeeded);
    return { all: [...all, ...shows], notAll, sets };
  }

  /** Returns every execution that the call allows, regardless of its response. */
  #executionsOf(call: Operation['call']): readonly Execution[] {
    if (call.kind === 'compact' || call.kind === 'leaseEnd') return [];
    if (call.kind !== 'txn') return [{ all: [], notAll: [], sets: this.#effectOf([[call]]).sets }];
    return [true, false].map((succeeded) => {
      const ops = succeeded ? call.success : call.failure;
      return { ...this.#condition(call.compares, succeeded), sets: this.#effectOf(ops.map((op) => [op])).sets };
    });
  }

  /**
   * Converts comparisons into guards. Comparisons on other keys are ignored, because their results are unknown here.
   */
  #condition(compares: readonly Compare[], succeeded: boolean): Pick<Execution, 'all' | 'notAll'> {
    const guards = compares.filter(({ key }) => key === this.#key).map((compare) => this.#guard(compare));
    if (succeeded) return { all: guards, notAll: [] };
    if (compares.length === 0) return { all: [impossible], notAll: [] };
    return { all: [], notAll: guards.length === compares.length ? guards : [] };
  }

  #guard({ target, is, operand }: Compare): Guard {
    if (target === 'value') return { of: this.#stateOf(operand), there: true, elsewhere: false };
    const written = target === 'mod' && is === 'equal' ? this.revisions.valueAt(operand) : undefined;
    if (written !== undefined) return { of: this.#stateOf(written), there: true, elsewhere: false };
    // The register model knows only that an existing key's version and revisions are at least 1.
    if (is === 'equal') return { of: absent, there: operand === 0, elsewhere: operand < 1 ? false : undefined };
    if (is === 'greater') return { of: absent, there: operand < 0, elsewhere: operand < 1 ? true : undefined };
    return { of: absent, there: operand > 0, elsewhere: operand <= 1 ? false : undefined };
  }

  #effectOf(steps: readonly (readonly [TxnOp, OpAnswer?])[]): { shows: readonly Guard[]; sets: State | undefined } {
    const shows: Guard[] = [];
    let sets: State | undefined;
    for (const [op, answer] of steps) {
      if (!covers(op, this.#key)) continue;
      const seen = answer && this.#seenBy(op, answer);
      // A read that follows a write in the same transaction must see that write.
      if (seen !== undefined && sets === undefined) shows.push(seen);
      else if (seen !== undefined && truth(seen, sets ?? absent) === false) shows.push(impossible);
      if (op.kind === 'put') sets = this.#stateOf(op.value);
      else if (op.kind === 'deleteRange' && seen !== isAbsent) sets = absent;
    }
    return { shows, sets };
  }

  #seenBy(op: TxnOp, answer: OpAnswer): Guard | undefined {
    if (op.kind === 'range' && answer.kind === 'range' && isOne(op) && op.revision === 0) {
      const kv = answer.kvs.find(({ key }) => key === this.#key);
      return kv === undefined ? isAbsent : { of: this.#stateOf(kv.value), there: true, elsewhere: false };
    }
    if (op.kind !== 'deleteRange' || answer.kind !== 'deleteRange') return undefined;
    if (answer.deleted === 0) return isAbsent;
    if (!isOne(op)) return undefined;
    return answer.deleted === 1 ? isPresent : impossible;
  }

  #stateOf(value: string): State {
    const known = this.#states.get(value);
    if (known !== undefined) return known;
    const state = this.#states.size + 1;
    this.#states.set(value, state);
    return state;
  }
}
