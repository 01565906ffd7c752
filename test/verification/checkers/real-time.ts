/**
 * Checks that revisions respect real-time order: a call that completed before another was invoked is ordered before it.
 * Overlapping calls may be ordered either way. An indeterminate call may take effect at any time after its invocation.
 */
import { describeOperation } from './describe.ts';
import { firstIndex } from './kv-spec.ts';
import type { Operation } from './operation.ts';
import { isAnswered, isSerializable } from './operation-facts.ts';

/**
 * An operation and its position in the revision order: the revision that a write created, the revision that a read saw,
 * or the lowest store revision that a COMPACTED error implies.
 */
export interface Placed {
  readonly operation: Operation;
  readonly revision: number;
  readonly isWrite: boolean;
}

export class Floors {
  /** The completed operations by response time, each with the highest revision returned up to then. */
  readonly #ends: { readonly endMs: number; readonly highest: Placed }[] = [];

  constructor(placed: readonly Placed[]) {
    const told = placed.filter(({ operation }) => operation.outcome.kind !== 'unknown');
    told.sort((a, b) => a.operation.endMs - b.operation.endMs);
    let highest = told[0];
    for (const next of told) {
      if (highest === undefined || next.revision > highest.revision) highest = next;
      this.#ends.push({ endMs: next.operation.endMs, highest });
    }
  }

  /** Returns the operation with the highest revision among those that completed before `ms`. */
  before(ms: number): Placed | undefined {
    return this.#ends[firstIndex(this.#ends.length, (index) => (this.#ends[index]?.endMs ?? 0) >= ms) - 1]?.highest;
  }
}

/** Checks that a write exceeds, and a linearizable read reaches, every revision returned before its invocation. */
export function checkRealTime(placed: readonly Placed[], floors: Floors): readonly string[] {
  return [
    ...placed.flatMap((later) => complaint(floors.before(later.operation.startMs), later)),
    ...ofOneClient(placed, floors),
  ];
}

/** Checks process order: a client's calls are ordered even if their timestamps are equal. */
function ofOneClient(placed: readonly Placed[], floors: Floors): readonly string[] {
  const found: string[] = [];
  const last = new Map<number, { readonly operation: Operation; readonly highest: Placed }>();
  for (const later of placed.toSorted((a, b) => a.operation.startMs - b.operation.startMs)) {
    const { operation } = later;
    const before = last.get(operation.client);
    const isTouching = before !== undefined && before.operation.endMs === operation.startMs;
    if (isTouching && complaint(floors.before(operation.startMs), later).length === 0) {
      found.push(...complaint(before.highest, later));
    }
    if (!isAnswered(operation)) continue;
    const isHighest = before === undefined || later.revision >= before.highest.revision;
    last.set(operation.client, { operation, highest: isHighest ? later : before.highest });
  }
  return found;
}

function complaint(earlier: Placed | undefined, later: Placed): readonly string[] {
  if (earlier === undefined || isSerializable(later.operation)) return [];
  if (later.isWrite ? later.revision > earlier.revision : later.revision >= earlier.revision) return [];
  const what = later.isWrite ? 'written at' : 'answered from';
  return [
    `${describeOperation(later.operation)}: ${what} revision ${later.revision}, although ` +
      `revision ${earlier.revision} had been seen before it began, by ${describeOperation(earlier.operation)}`,
  ];
}
