/**
 * Checks compaction against real time. A compaction has no revision of its own, but the compacted revision only rises.
 * Once a response has shown that a revision is compacted, no later request may read it. A COMPACTED error also requires
 * a compact call that reached that revision.
 */
import { describeOperation } from './describe.ts';
import { firstIndex } from './kv-spec.ts';
import type { Operation } from './operation.ts';
import { type Answered, isAnswered, isSerializable, rangeReadsOf } from './operation-facts.ts';
import type { Floors, Placed } from './real-time.ts';

/** A compaction to `revision`, requested or confirmed at `atMs` by the operation `by`. */
interface Bound {
  readonly revision: number;
  readonly atMs: number;
  readonly by: Operation;
}

export function checkCompaction(
  history: readonly Operation[],
  floors: Floors,
  firstRevision: number,
): readonly string[] {
  const all = history.flatMap(requestedBy);
  const known = new Bounds(history.flatMap((operation) => confirmedBy(operation, all)));
  const wanted = new Bounds(all);
  return history.flatMap((operation) => {
    const problem = isAnswered(operation)
      ? tooOld(operation, known)
      : (unfounded(operation, wanted) ?? futureInThePast(operation, floors, firstRevision));
    return problem === undefined ? [] : [`${describeOperation(operation)}: ${problem}`];
  });
}

/** Returns the minimum store revision that each COMPACTED error implies, which is the compacted revision. */
export function revisionsRefusedFrom(history: readonly Operation[]): readonly Placed[] {
  const all = history.flatMap(requestedBy);
  return history
    .filter((operation) => isRefused(operation, 'COMPACTED'))
    .flatMap((operation) => confirmedBy(operation, all))
    .map(({ revision, by }) => ({ operation: by, revision, isWrite: false }));
}

/** The highest compacted revision as a function of time. */
class Bounds {
  readonly #highest: Bound[] = [];

  constructor(bounds: readonly Bound[]) {
    for (const bound of bounds.toSorted((a, b) => a.atMs - b.atMs)) {
      const before = this.#highest.at(-1);
      this.#highest.push(
        before === undefined || bound.revision > before.revision ? bound : { ...before, atMs: bound.atMs },
      );
    }
  }

  before(ms: number): Bound | undefined {
    return this.#highest[firstIndex(this.#highest.length, (index) => (this.#highest[index]?.atMs ?? 0) >= ms) - 1];
  }

  /** Like `before`, but includes bounds at exactly `ms`. */
  upTo(ms: number): Bound | undefined {
    return this.#highest[firstIndex(this.#highest.length, (index) => (this.#highest[index]?.atMs ?? 0) > ms) - 1];
  }
}

/**
 * Returns the compaction that a response confirms. A COMPACTED error confirms the lowest compaction that explains it.
 */
function confirmedBy(operation: Operation, wanted: readonly Bound[]): readonly Bound[] {
  const { call, outcome, endMs } = operation;
  const isDone = call.kind === 'compact' && outcome.kind === 'ok';
  if (isDone) return [{ revision: call.revision, atMs: endMs, by: operation }];
  if (!isRefused(operation, 'COMPACTED')) return [];
  const explaining = wanted.filter(({ revision, atMs }) => revision >= neededFor(operation) && atMs <= endMs);
  if (explaining.length === 0) return [];
  return [{ revision: Math.min(...explaining.map(({ revision }) => revision)), atMs: endMs, by: operation }];
}

/** Returns the lowest compacted revision that justifies the COMPACTED error of `refused`. */
function neededFor(refused: Operation): number {
  const { call } = refused;
  return call.kind === 'compact' ? call.revision : Math.min(...revisionsRead(refused)) + 1;
}

/** Returns the compaction that an operation may cause at any time after its invocation. */
function requestedBy(operation: Operation): readonly Bound[] {
  const { call, outcome, startMs } = operation;
  if (call.kind !== 'compact' || outcome.kind === 'failed') return [];
  return [{ revision: call.revision, atMs: startMs, by: operation }];
}

function tooOld(operation: Answered, known: Bounds): string | undefined {
  if (isSerializable(operation)) return undefined;
  const bound = known.before(operation.startMs);
  if (bound === undefined) return undefined;
  const { call } = operation;
  const isAgain = call.kind === 'compact' && call.revision <= bound.revision;
  const old = rangeReadsOf(operation).find(({ query }) => query.revision > 0 && query.revision < bound.revision);
  if (!isAgain && old === undefined) return undefined;
  return `answered, although revisions below ${bound.revision} were gone before it began: ${describeOperation(bound.by)}`;
}

function unfounded(operation: Operation, wanted: Bounds): string | undefined {
  if (!isRefused(operation, 'COMPACTED')) return undefined;
  const needed = neededFor(operation);
  const most = wanted.upTo(operation.endMs)?.revision ?? -1;
  return needed <= most ? undefined : `no call had compacted up to ${needed} by then`;
}

function futureInThePast(operation: Operation, floors: Floors, firstRevision: number): string | undefined {
  if (!isRefused(operation, 'FUTURE_REVISION') || isSerializable(operation)) return undefined;
  const { call } = operation;
  const furthest = call.kind === 'compact' ? call.revision : Math.max(...revisionsRead(operation));
  if (furthest <= firstRevision) return `revision ${firstRevision} was there from the beginning`;
  const seen = floors.before(operation.startMs);
  if (seen === undefined || furthest > seen.revision) return undefined;
  return `revision ${seen.revision} had been seen before it began, by ${describeOperation(seen.operation)}`;
}

function isRefused({ outcome }: Operation, code: string): boolean {
  return outcome.kind === 'failed' && outcome.code === code;
}

function revisionsRead({ call }: Operation): readonly number[] {
  const ops = call.kind === 'txn' ? [...call.success, ...call.failure] : [call];
  return ops.flatMap((op) => (op.kind === 'range' && op.revision > 0 ? [op.revision] : []));
}
