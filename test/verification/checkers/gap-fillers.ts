/**
 * Finds the indeterminate calls that could have created a gap: a revision with no known writer and no observed value. A
 * candidate must be consistent with the known facts about its keys, and must leave enough calls for the other gaps.
 */
import { type Demand, demandsFrom, openCount } from './demands.ts';
import { type KeyFacts, keyFactsFrom, Revisions } from './key-facts.ts';
import type { KvSpec } from './kv-spec.ts';
import type { DeleteRange, KeyValue, Operation, Put, Txn, TxnOp } from './operation.ts';
import type { Answered } from './operation-facts.ts';
import type { Floors, Placed } from './real-time.ts';

export type WriteCall = Put | DeleteRange | Txn;

export interface Filler {
  readonly operation: Operation;
  readonly call: WriteCall;
  /** The highest revision observed before the call's invocation. The call can only have taken effect after it. */
  readonly after: number;
}

export interface GapFillersOptions {
  /** The indeterminate calls whose writes no read observed. */
  readonly unplaced: readonly Operation[];
  /** The indeterminate calls whose revision a read revealed. */
  readonly placed: readonly Placed[];
  readonly history: readonly Operation[];
  readonly answered: readonly Answered[];
  readonly floors: Floors;
  /** The revisions with no known writer. */
  readonly inDoubt: readonly number[];
}

export function isWriteCall(call: Operation['call']): call is WriteCall {
  return call.kind === 'put' || call.kind === 'deleteRange' || call.kind === 'txn';
}

export class GapFillers {
  /** Sorted by `after`. */
  readonly #fillers: readonly Filler[];
  readonly #facts: ReadonlyMap<string, KeyFacts>;
  readonly #inDoubt = new Revisions();
  /** The demands of each key, sorted by `upTo`. */
  readonly #demands: ReadonlyMap<string, readonly Demand[]>;
  /** For each gap, the keys with a demand that covers that revision. */
  readonly #keysAt = new Map<number, readonly string[]>();
  /** Caches the calls that could satisfy a demand, by the demand's kind and key. */
  readonly #capable = new Map<string, readonly Filler[]>();
  readonly #comparedValues: ReadonlySet<string>;

  constructor({ unplaced, placed, history, answered, floors, inDoubt }: GapFillersOptions) {
    const fillers = unplaced.flatMap((operation): Filler[] => {
      const { call, startMs } = operation;
      return isWriteCall(call) ? [{ operation, call, after: floors.before(startMs)?.revision ?? 0 }] : [];
    });
    this.#fillers = fillers.sort((a, b) => a.after - b.after);
    for (const revision of inDoubt) this.#inDoubt.add(revision);
    this.#facts = inDoubt.length === 0 ? new Map() : keyFactsFrom(answered, placed);
    this.#demands = new Map([...this.#facts].map(([key, facts]) => [key, demandsFrom(key, facts, this.#inDoubt)]));
    for (const revision of inDoubt) this.#keysAt.set(revision, this.#keysDemandedAt(revision));
    this.#comparedValues = new Set(history.flatMap(valuesCompared));
  }

  /** Returns the candidates for the next revision of `spec`, most urgent first. Equivalent calls appear only once. */
  next(spec: KvSpec, used: ReadonlySet<Operation>): readonly Filler[] {
    const revision = spec.revision + 1;
    const possible = new Map<string, { readonly filler: Filler; readonly deadline: number }>();
    for (const [index, filler] of this.#fillers.entries()) {
      if (filler.after >= revision) break;
      const name = this.#nameOf(filler.call) ?? String(index);
      if (used.has(filler.operation) || possible.has(name)) continue;
      const deadline = this.#deadlineOf(filler, spec, used);
      if (deadline !== undefined) possible.set(name, { filler, deadline });
    }
    return [...possible.values()]
      .sort((a, b) => (a.deadline === b.deadline ? b.filler.after - a.filler.after : a.deadline - b.deadline))
      .map(({ filler }) => filler);
  }

  /** Returns a name shared by equivalent calls: equal deletes, or puts to one key whose values are never compared. */
  #nameOf(call: WriteCall): string | undefined {
    if (call.kind === 'put') return this.#comparedValues.has(call.value) ? undefined : `put ${call.key}`;
    return call.kind === 'deleteRange' ? `delete ${call.key} ${call.rangeEnd ?? ''}` : undefined;
  }

  /**
   * Returns the revision by which such a write is needed, Infinity if it is not needed, or undefined if it is
   * impossible.
   */
  #deadlineOf(filler: Filler, spec: KvSpec, used: ReadonlySet<Operation>): number | undefined {
    const { revision, compacted } = spec;
    spec.apply(filler.call);
    const keys = spec.writtenAt(revision + 1);
    const isPossible =
      keys.length > 0 && keys.every((key) => this.#isAllowed(key, spec)) && this.#leavesEnough(filler, spec, used);
    const deadline = isPossible ? Math.min(...keys.map((key) => this.#neededBy(key, spec))) : undefined;
    spec.moveTo(revision, compacted);
    return deadline;
  }

  /** Returns whether the version of `key` that was just written is consistent with the known facts about the key. */
  #isAllowed(key: string, spec: KvSpec): boolean {
    const { revision } = spec;
    const facts = this.#facts.get(key);
    const stay = facts?.stayFrom(revision);
    const written = spec.get(key);
    if (facts === undefined) return true;
    if (stay !== undefined && stay.from < revision) return false;
    if (written === undefined ? stay?.from === revision : facts.absences.has(revision)) return false;
    if (stay?.counts === undefined || facts.absences.firstFrom(revision) < stay.from) return true;
    return stay.counts.createRevision > revision || continues(written, stay.counts, facts, stay.from);
  }

  /** Returns whether the demands on the call's keys, and those that cover this revision, can still be satisfied. */
  #leavesEnough(filler: Filler, spec: KvSpec, used: ReadonlySet<Operation>): boolean {
    const keys = new Set([...(this.#keysAt.get(spec.revision) ?? []), ...keysOf(filler.call)]);
    return [...keys].every((key) => this.#isProvidedFor(key, filler, spec, used));
  }

  #isProvidedFor(key: string, filler: Filler, spec: KvSpec, used: ReadonlySet<Operation>): boolean {
    const { revision } = spec;
    const open = { put: 0, delete: 0 };
    for (const demand of this.#demands.get(key) ?? []) {
      if (demand.upTo < revision) continue;
      const count = openCount(demand, spec, this.#inDoubt);
      if (count > this.#inDoubt.countBetween(Math.max(revision, demand.after), demand.upTo)) return false;
      open[demand.kind] += count;
      if (count > 0 && open[demand.kind] > this.#supply(demand, filler, used)) return false;
    }
    return true;
  }

  #supply(demand: Demand, filler: Filler, used: ReadonlySet<Operation>): number {
    const { key, kind, upTo } = demand;
    const name = `${kind} ${key}`;
    const capable = this.#capable.get(name) ?? this.#fillers.filter(({ call }) => canDo(call, kind, key));
    this.#capable.set(name, capable);
    let count = 0;
    for (const other of capable) {
      if (other.after < upTo && other !== filler && !used.has(other.operation)) count += 1;
    }
    return count;
  }

  /** Returns the latest revision by which the write to `key` that was just applied had to happen. */
  #neededBy(key: string, spec: KvSpec): number {
    const { revision } = spec;
    const kind = spec.get(key) === undefined ? 'delete' : 'put';
    const demand = this.#demands
      .get(key)
      ?.find((one) => one.kind === kind && one.after < revision && revision <= one.upTo);
    const changedBy = this.#facts.get(key)?.changedBy(spec.get(key, revision - 1)?.modRevision ?? 0) ?? Infinity;
    return Math.min(demand?.upTo ?? Infinity, changedBy);
  }

  #keysDemandedAt(revision: number): readonly string[] {
    const isOpen = ({ after, upTo }: Demand): boolean => after < revision && revision <= upTo;
    return [...this.#demands].flatMap(([key, demands]) => (demands.some(isOpen) ? [key] : []));
  }
}

/** Returns whether the version `written` can lead to the version `later` without a delete in between. */
function continues(
  written: KeyValue | undefined,
  later: Pick<KeyValue, 'createRevision' | 'version'>,
  facts: KeyFacts,
  revision: number,
): boolean {
  if (written === undefined || written.createRevision !== later.createRevision) return false;
  const missing = later.version - written.version - facts.puts.countBetween(written.modRevision, revision);
  return revision === written.modRevision ? missing === 0 : missing >= 0;
}

function opsOf(call: WriteCall): readonly TxnOp[] {
  return call.kind === 'txn' ? [...call.success, ...call.failure] : [call];
}

/** Returns the keys that the call may write. For a range delete, it returns only the start key. */
function keysOf(call: WriteCall): readonly string[] {
  return opsOf(call).flatMap((op) => (op.kind === 'range' ? [] : [op.key]));
}

function canDo(call: WriteCall, kind: Demand['kind'], key: string): boolean {
  return opsOf(call).some((op) => {
    if (kind === 'put') return op.kind === 'put' && op.key === key;
    if (op.kind !== 'deleteRange') return false;
    const { rangeEnd = '' } = op;
    return rangeEnd === '' ? op.key === key : op.key <= key && (rangeEnd === '\0' || key < rangeEnd);
  });
}

function valuesCompared({ call }: Operation): readonly string[] {
  if (call.kind !== 'txn') return [];
  return call.compares.flatMap(({ target, operand }) => (target === 'value' ? [operand] : []));
}
