/**
 * Replays a history in revision order against `KvSpec`. For a revision with no known writer, it guesses an
 * indeterminate call and backtracks on a later contradiction. The search is bounded, and reports an undecided history
 * as a violation.
 */
import { seededRandom } from '../../../server/lib/random.ts';
import { describeOperation } from './describe.ts';
import { differenceOf } from './difference.ts';
import type { Filler, GapFillers } from './gap-fillers.ts';
import { KvSpec } from './kv-spec.ts';
import type { Answer, Operation } from './operation.ts';
import { type Answered, isAnswered } from './operation-facts.ts';
import { readsPast, type Slot } from './slots.ts';

/**
 * The number of revisions that one round of backtracking may replay. Each round discards twice as many recent guesses
 * as the previous one and considers twice as many candidates per gap. Most wrong guesses are recent and the right call
 * is among the likeliest, so this is far faster than an exhaustive search.
 */
const roundSlotsMax = 10_000;
const roundsMax = 12;
const givenUpFirst = 4;
const consideredFirst = 3;
/** The number of revisions that all rounds together may replay. */
const replayedSlotsMax = 1_000_000;
/** After the first round, the chance in percent that a candidate is moved to the end of the list. */
const shuffledPercent = 20;
const violationsMax = 50;

interface Guess {
  readonly index: number;
  readonly compacted: number;
  filler: Filler;
  /** The candidates that have not been tried yet. */
  readonly rest: Filler[];
}

/** The furthest contradiction that any guesses reached, and those guesses. */
interface DeadEnd {
  readonly index: number;
  readonly complaints: readonly string[];
  readonly guesses: ReadonlyMap<number, Filler>;
}

export function replay(slots: readonly Slot[], fillers: GapFillers, firstRevision: number): readonly string[] {
  return new Replay(slots, fillers, firstRevision).run();
}

class Replay {
  readonly #slots: readonly Slot[];
  readonly #fillers: GapFillers;
  readonly #firstRevision: number;
  readonly #violations: string[] = [];
  /** The indexes of slots whose violations have already been reported. */
  readonly #reported = new Set<number>();
  #spec: KvSpec;
  #used = new Set<Operation>();
  /** Guesses that are final, by slot index. */
  #settled: ReadonlyMap<number, Filler> = new Map();
  /** The guesses that backtracking can still change, oldest first. */
  #guesses: Guess[] = [];
  #deadEnd: DeadEnd | undefined;
  /** The highest slot index that any guesses have reached. */
  #furthest = 0;
  /** The number of slots that this round may still replay. */
  #left = roundSlotsMax;
  #round = 0;
  #replayed = 0;
  /** True if some candidates were skipped, so that running out of guesses does not prove a violation. */
  #isNarrow = false;
  readonly #random = seededRandom(1);

  constructor(slots: readonly Slot[], fillers: GapFillers, firstRevision: number) {
    this.#slots = slots;
    this.#fillers = fillers;
    this.#firstRevision = firstRevision;
    this.#spec = new KvSpec(firstRevision);
  }

  run(): readonly string[] {
    for (let index = 0; index < this.#slots.length && this.#violations.length < violationsMax;) {
      const complaints = this.#play(index);
      const isRight = complaints.length === 0 || this.#reported.has(index);
      const next = isRight ? index + 1 : this.#afterContradiction(index, complaints);
      index = this.#count(next) ? next : this.#giveUp();
      if (this.#round === roundsMax || this.#replayed > replayedSlotsMax) {
        return [...this.#violations, this.#undecided()];
      }
    }
    return this.#violations;
  }

  /** Counts a step and returns whether the round may continue. Reaching a new slot resets the rounds. */
  #count(index: number): boolean {
    if (index > this.#furthest) {
      this.#furthest = index;
      this.#round = 0;
      this.#left = roundSlotsMax;
      return true;
    }
    this.#left -= 1;
    this.#replayed += 1;
    return this.#left > 0;
  }

  #afterContradiction(index: number, complaints: readonly string[]): number {
    if (this.#guesses.length === 0 && !this.#isNarrow) {
      this.#report(index, complaints);
      return index + 1;
    }
    if (this.#deadEnd === undefined || index > this.#deadEnd.index) {
      this.#deadEnd = { index, complaints, guesses: this.#guessed() };
    }
    return this.#takeBack() ?? (this.#isNarrow ? this.#giveUp() : this.#startOver(this.#deadEnd));
  }

  /** Backtracks to the latest guess with an untried candidate, and returns its slot index. */
  #takeBack(): number | undefined {
    for (let guess = this.#guesses.at(-1); guess !== undefined; guess = this.#guesses.at(-1)) {
      this.#used.delete(guess.filler.operation);
      const filler = guess.rest.shift();
      if (filler !== undefined) {
        guess.filler = filler;
        this.#used.add(filler.operation);
        return this.#returnTo(guess);
      }
      this.#guesses.pop();
    }
    return undefined;
  }

  /** Starts the next round and returns the slot index at which to continue. */
  #giveUp(): number {
    this.#round += 1;
    const kept = this.#guesses.length - givenUpFirst * 2 ** this.#round;
    const [first, ...others] = this.#guesses.splice(Math.max(0, kept));
    if (first === undefined) return this.#startWith(this.#settled);
    for (const { filler } of [first, ...others]) this.#used.delete(filler.operation);
    this.#left = roundSlotsMax + this.#furthest - first.index;
    return this.#returnTo(first);
  }

  #returnTo({ index, compacted }: Guess): number {
    this.#spec.moveTo((this.#slots[index]?.revision ?? 0) - 1, compacted);
    return index;
  }

  /** Reports a contradiction that no guess resolves, and replays from the start with the guesses that reached it. */
  #startOver({ index, complaints, guesses }: DeadEnd): number {
    this.#report(index, complaints);
    this.#deadEnd = undefined;
    return this.#startWith(guesses);
  }

  #startWith(settled: ReadonlyMap<number, Filler>): number {
    this.#settled = settled;
    this.#used = new Set([...settled.values()].map(({ operation }) => operation));
    this.#guesses = [];
    this.#isNarrow = false;
    this.#spec = new KvSpec(this.#firstRevision);
    this.#left = roundSlotsMax + this.#furthest;
    return 0;
  }

  #report(index: number, complaints: readonly string[]): void {
    this.#reported.add(index);
    this.#violations.push(...complaints);
  }

  #undecided(): string {
    const reached = this.#slots[this.#deadEnd?.index ?? 0]?.revision ?? 0;
    const complaint = this.#deadEnd?.complaints[0] ?? '';
    return (
      `undecided: ${this.#replayed} steps were not enough to find which indeterminate calls made the missing revisions; ` +
      `the best guesses lead to revision ${reached}, where ${complaint}`
    );
  }

  #guessed(): ReadonlyMap<number, Filler> {
    return new Map([...this.#settled, ...this.#guesses.map(({ index, filler }) => [index, filler] as const)]);
  }

  /** Replays one revision and returns its violations. */
  #play(index: number): readonly string[] {
    const slot = this.#slots[index];
    if (slot === undefined) return [];
    const { revision, write, reads, pastReads, compacts } = slot;
    this.#spec.moveTo(revision - 1);
    const complaints = slot.isGap
      ? this.#fill(index, revision)
      : write === undefined
        ? []
        : this.#write(write, revision);
    this.#spec.moveTo(revision);
    return [
      ...complaints,
      ...pastReads.flatMap((look) => this.#checkPastRead(look)),
      ...reads.flatMap((read) => this.#read(read)),
      ...compacts.flatMap((operation) => this.#compact(operation)),
    ];
  }

  #fill(index: number, revision: number): readonly string[] {
    const filler = this.#settled.get(index) ?? this.#guessAt(index);
    if (filler === undefined) return [`revision ${revision} was made by no call`];
    this.#spec.apply(filler.call);
    return [];
  }

  #guessAt(index: number): Filler | undefined {
    const last = this.#guesses.at(-1);
    if (last?.index === index) return last.filler;
    if (this.#reported.has(index)) return undefined;
    const [filler, ...rest] = this.#considered(this.#fillers.next(this.#spec, this.#used));
    if (filler === undefined) return undefined;
    this.#guesses.push({ index, compacted: this.#spec.compacted, filler, rest });
    this.#used.add(filler.operation);
    return filler;
  }

  #considered(fillers: readonly Filler[]): readonly Filler[] {
    const isLate = fillers.map(() => this.#round > 0 && this.#random.below(100) < shuffledPercent);
    const ordered = [...fillers.filter((_, index) => !isLate[index]), ...fillers.filter((_, index) => isLate[index])];
    const count = consideredFirst * 2 ** this.#round;
    if (ordered.length > count) this.#isNarrow = true;
    return ordered.slice(0, count);
  }

  #write(operation: Operation, revision: number): readonly string[] {
    const answer = this.#answerTo(operation);
    const complaints = isAnswered(operation) ? violationOf(operation, answer) : [];
    if (complaints.length > 0 || this.#spec.revision === revision) return complaints;
    return [`${describeOperation(operation)}: seen at revision ${revision}, where it could not have written anything`];
  }

  #read(operation: Answered): readonly string[] {
    const { revision } = this.#spec;
    const answer = this.#answerTo(operation);
    this.#spec.moveTo(revision);
    const { call } = operation;
    const isSeen = call.kind === 'range' && readsPast(call, revision) && typeof answer !== 'string';
    return isSeen ? [] : violationOf(operation, answer);
  }

  #checkPastRead(operation: Answered): readonly string[] {
    const { call } = operation;
    return call.kind === 'range' ? violationOf(operation, this.#spec.range({ ...call, revision: 0 })) : [];
  }

  #compact(operation: Answered): readonly string[] {
    const { call } = operation;
    const refusal = call.kind === 'compact' ? this.#spec.compact(call.revision) : undefined;
    return refusal === undefined ? [] : violationOf(operation, refusal);
  }

  #answerTo({ call }: Operation): Answer | string {
    if (call.kind === 'compact') return { kind: 'compact' };
    return call.kind === 'range' ? this.#spec.range(call) : this.#spec.apply(call);
  }
}

function violationOf(operation: Answered, expected: Answer | string): readonly string[] {
  const difference =
    typeof expected === 'string'
      ? `the call must be refused as ${expected}`
      : differenceOf(operation.outcome.answer, expected);
  return difference === undefined ? [] : [`${describeOperation(operation)}: ${difference}`];
}
