/**
 * Searches for a linearization of a register's calls. This is Wing and Gong's search over the list of invocations and
 * responses, with Lowe's memoization of configurations (the linearized calls and the resulting state).
 *
 * starts and ends:   a[   b[   a]   c[   b]   c]
 * may come first:    a and b, which start before the first end. Linearizing a removes its start and end, so the first
 *                    end is now that of b, and b or c may come next.
 *
 * These rules prune most of the search without losing a linearization ("optional" means indeterminate):
 * - A read-only call is linearized as early as possible, because that cannot rule out any later call.
 * - A state that a pending call must observe is not left if no remaining call can restore it.
 * - An optional call is not placed directly before a call that overwrites it and does not depend on it.
 * - Equivalent optional calls are linearized in invocation order.
 * - A failed configuration is not retried with fewer optional calls left.
 */
import { Configurations } from './linearizable-configurations.ts';
import { absent, type Guard, type RegisterCall, type State, truth, type Execution } from './linearizable-register.ts';

export type Verdict = 'possible' | 'impossible' | 'undecided';

const none = -1;

export class Search {
  readonly #calls: readonly RegisterCall[];
  /**
   * A doubly linked list of events in time order. Entry 0 is the head, followed by the entries for all invocations and
   * then those for all responses. Optional calls have no response.
   */
  readonly #next: Int32Array;
  readonly #previous: Int32Array;
  /** For each call, the same client's previous completed call, because timestamps alone may not order the two. */
  readonly #before: Int32Array;
  /** For each optional call, the latest earlier optional call with an equivalent effect. */
  readonly #twin: Int32Array;
  /** A bitset of the linearized completed calls. Its last word holds the register's state. */
  readonly #answered: Int32Array;
  readonly #optional: Int32Array;
  readonly #tried = new Configurations();
  /** For each state, the number of remaining calls that must observe it (`#viewers`) or can produce it (`#makers`). */
  readonly #viewers: Int32Array;
  readonly #makers: Int32Array;
  readonly #order: number[] = [];
  /** The state before each call in `#order`. */
  readonly #states: State[] = [];
  #state: State = absent;
  #answersLeft = 0;
  #stepsLeft: number;

  /** `calls` must be sorted by invocation time. `states` is the number of distinct register states. */
  constructor(calls: readonly RegisterCall[], states: number, stepsMax: number) {
    this.#calls = calls;
    this.#next = new Int32Array(1 + 2 * calls.length);
    this.#previous = new Int32Array(1 + 2 * calls.length);
    this.#before = new Int32Array(calls.length).fill(none);
    this.#answered = new Int32Array(Math.ceil(calls.length / 32) + 1);
    this.#optional = new Int32Array(Math.ceil(calls.length / 32));
    this.#viewers = new Int32Array(states);
    this.#makers = new Int32Array(states);
    this.#stepsLeft = stepsMax;
    this.#link();
    this.#twin = twinsAmong(calls);
    for (let call = 0; call < calls.length; call += 1) this.#count(call, 1);
  }

  run(): Verdict {
    if (this.#explore()) return 'possible';
    return this.#stepsLeft > 0 ? 'impossible' : 'undecided';
  }

  /** The register's state at the end of the linearization. Valid only after `run` has returned `possible`. */
  get state(): State {
    return this.#state;
  }

  #link(): void {
    const calls = this.#calls;
    const ends = calls.flatMap(({ isOptional }, call) => (isOptional ? [] : [call]));
    ends.sort((a, b) => this.#endMs(a) - this.#endMs(b));
    const last = new Map<number, number>();
    let tail = 0;
    const push = (entry: number): void => {
      this.#next[tail] = entry;
      this.#previous[entry] = tail;
      tail = entry;
    };
    let ended = 0;
    for (const [call, { operation, isOptional }] of calls.entries()) {
      for (; ended < ends.length && this.#endMs(ends[ended] ?? 0) < operation.startMs; ended += 1) {
        push(1 + calls.length + (ends[ended] ?? 0));
      }
      push(1 + call);
      const before = last.get(operation.client);
      if (before !== undefined)
        this.#before[call] = this.#isBefore(before, call) ? before : (this.#before[before] ?? none);
      if (!isOptional) last.set(operation.client, call);
    }
    for (; ended < ends.length; ended += 1) push(1 + calls.length + (ends[ended] ?? 0));
    this.#next[tail] = 0;
    this.#previous[0] = tail;
    this.#answersLeft = ends.length;
  }

  /** Orders two calls of one client. Calls with the same invocation time are treated as concurrent. */
  #isBefore(earlier: number, later: number): boolean {
    return this.#endMs(earlier) <= this.#startMs(later) && this.#startMs(earlier) < this.#startMs(later);
  }

  #startMs(call: number): number {
    return this.#calls[call]?.operation.startMs ?? 0;
  }

  #endMs(call: number): number {
    return this.#calls[call]?.operation.endMs ?? 0;
  }

  #explore(): boolean {
    const taken = this.#order.length;
    this.#takeViewers();
    if (this.#answersLeft === 0) return true;
    this.#answered[this.#answered.length - 1] = this.#state;
    if (this.#stepsLeft > 0 && this.#tried.add(this.#answered, this.#optional)) {
      this.#stepsLeft -= 1;
      // Try completed calls first: a failure with few optional calls prunes the configurations that use more.
      if (this.#tryChanges(false) || this.#tryChanges(true)) return true;
    }
    while (this.#order.length > taken) this.#undo();
    return false;
  }

  /** Linearizes all eligible read-only calls. One pass suffices, because a later call never unblocks an earlier one. */
  #takeViewers(): void {
    for (let entry = this.#at(0); this.#isStart(entry); entry = this.#at(entry)) {
      const call = entry - 1;
      const execution = this.#calls[call]?.executions[0];
      if (
        execution?.sets === undefined &&
        execution !== undefined &&
        this.#canBeNext(call) &&
        isOpen(execution, this.#state)
      ) {
        this.#take(call, this.#state);
      }
    }
  }

  #tryChanges(isOptional: boolean): boolean {
    const state = this.#state;
    for (let entry = this.#at(0); this.#isStart(entry); entry = this.#at(entry)) {
      const call = entry - 1;
      if (this.#isOptional(call) !== isOptional || !this.#canBeNext(call) || this.#hasTwin(call)) continue;
      for (const execution of this.#calls[call]?.executions ?? []) {
        if (execution.sets === undefined || !isOpen(execution, state) || this.#isBetterWithoutLast(execution)) continue;
        this.#take(call, execution.sets);
        if (!this.#isMissed(state) && this.#explore()) return true;
        this.#undo();
      }
    }
    return false;
  }

  #at(entry: number): number {
    return this.#next[entry] ?? 0;
  }

  #isStart(entry: number): boolean {
    return entry > 0 && entry <= this.#calls.length;
  }

  #isOptional(call: number): boolean {
    return this.#calls[call]?.isOptional ?? false;
  }

  #canBeNext(call: number): boolean {
    const before = this.#before[call] ?? none;
    return before === none || has(this.#answered, before);
  }

  #hasTwin(call: number): boolean {
    const twin = this.#twin[call] ?? none;
    return twin !== none && !has(this.#optional, twin) && this.#canBeNext(twin);
  }

  #isBetterWithoutLast(execution: Execution): boolean {
    const last = this.#order.at(-1);
    return last !== undefined && this.#isOptional(last) && isOpen(execution, this.#states.at(-1) ?? absent);
  }

  /** Returns whether a remaining call must observe the state `left`, which no remaining call can restore. */
  #isMissed(left: State): boolean {
    return left !== this.#state && (this.#viewers[left] ?? 0) > 0 && this.#makers[left] === 0;
  }

  #take(call: number, sets: State): void {
    // Unlink the response first: callers continue from the invocation's entry, which must not point to a removed one.
    if (!this.#isOptional(call)) {
      this.#unlink(1 + this.#calls.length + call);
      this.#answersLeft -= 1;
    }
    this.#unlink(1 + call);
    this.#flip(call);
    this.#count(call, -1);
    this.#order.push(call);
    this.#states.push(this.#state);
    this.#state = sets;
  }

  #undo(): void {
    const call = this.#order.pop();
    if (call === undefined) return;
    this.#state = this.#states.pop() ?? absent;
    this.#count(call, 1);
    this.#flip(call);
    this.#relink(1 + call);
    if (!this.#isOptional(call)) {
      this.#answersLeft += 1;
      this.#relink(1 + this.#calls.length + call);
    }
  }

  #flip(call: number): void {
    const taken = this.#isOptional(call) ? this.#optional : this.#answered;
    const word = call >>> 5;
    taken[word] = (taken[word] ?? 0) ^ (1 << (call & 31));
  }

  #unlink(entry: number): void {
    const [previous, next] = [this.#previous[entry] ?? 0, this.#next[entry] ?? 0];
    this.#next[previous] = next;
    this.#previous[next] = previous;
  }

  /** Restores an entry. Entries return in reverse order of removal, so their own links are still valid. */
  #relink(entry: number): void {
    this.#next[this.#previous[entry] ?? 0] = entry;
    this.#previous[this.#next[entry] ?? 0] = entry;
  }

  #count(call: number, by: 1 | -1): void {
    const { executions = [], isOptional = true } = this.#calls[call] ?? {};
    for (const { sets } of executions) if (sets !== undefined) this.#makers[sets] = (this.#makers[sets] ?? 0) + by;
    const seen = isOptional ? undefined : seenBy(executions[0]);
    if (seen !== undefined) this.#viewers[seen] = (this.#viewers[seen] ?? 0) + by;
  }
}

/** Returns the only state in which this execution is possible, if a single guard determines it. */
export function seenBy(execution: Execution | undefined): State | undefined {
  return execution?.all.find(isOnlyThere)?.of;
}

function isOnlyThere({ there, elsewhere }: Guard): boolean {
  return there === true && elsewhere === false;
}

function isOpen({ all, notAll }: Execution, state: State): boolean {
  for (const guard of all) if (truth(guard, state) === false) return false;
  if (notAll.length === 0) return true;
  for (const guard of notAll) if (truth(guard, state) !== true) return true;
  return false;
}

function has(taken: Int32Array, call: number): boolean {
  return ((taken[call >>> 5] ?? 0) & (1 << (call & 31))) !== 0;
}

/** Computes `Search.#twin`. Optional calls are equivalent if they differ only in written values that no guard tests. */
function twinsAmong(calls: readonly RegisterCall[]): Int32Array {
  const guards = calls.flatMap(({ executions }) => executions.flatMap(({ all, notAll }) => [...all, ...notAll]));
  const told = new Set(guards.map((guard) => guard.of));
  const last = new Map<string, number>();
  return Int32Array.from(calls, ({ executions, isOptional }, call) => {
    if (!isOptional) return none;
    const does = JSON.stringify(
      executions.map((execution) => (told.has(execution.sets ?? absent) ? execution : { ...execution, sets: 'other' })),
    );
    const twin = last.get(does) ?? none;
    last.set(does, call);
    return twin;
  });
}
