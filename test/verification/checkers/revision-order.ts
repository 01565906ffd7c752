/**
 * The main key-value checker. Every response carries a revision, so the server itself claims a total order of writes.
 * The checker replays that order against `KvSpec`, compares every response with the model's, and checks the order
 * against real time. An indeterminate call is placed at the revision where a read saw its value. The other
 * indeterminate calls must explain the remaining revisions.
 */
import { checkCompaction, revisionsRefusedFrom } from './compaction-claims.ts';
import { describeOperation } from './describe.ts';
import { type FinalHistory, readsFrom } from './final-history.ts';
import { GapFillers, isWriteCall } from './gap-fillers.ts';
import type { Operation } from './operation.ts';
import { type Answered, hasWritten, isAnswered, isFitting } from './operation-facts.ts';
import { checkRealTime, Floors, type Placed } from './real-time.ts';
import { replay } from './replay.ts';
import { Sightings } from './sightings.ts';
import { slotsFrom } from './slots.ts';
import { WrittenValues } from './written-values.ts';

export interface RevisionOrderContext {
  readonly finalHistory?: FinalHistory | undefined;
  /** The revision of the empty store. Default: 1. */
  readonly firstRevision?: number | undefined;
}

/** Returns one message for each violation, or an empty array if the history is valid. */
export function checkRevisionOrder(
  history: readonly Operation[],
  { finalHistory, firstRevision = 1 }: RevisionOrderContext = {},
): readonly string[] {
  const values = new WrittenValues(history);
  if (values.duplicates.length > 0) return values.duplicates;
  const all = [...history, ...(finalHistory === undefined ? [] : readsFrom(finalHistory))].filter(isAnswered);
  const strange = all.flatMap((operation) => checkShape(operation, firstRevision));
  const answered = all.filter((operation) => checkShape(operation, firstRevision).length === 0);
  const sightings = new Sightings(values, answered);
  const seen = sightings.placed();
  const placed = [...answered.map(placeOf), ...seen];
  const floors = new Floors([...placed, ...revisionsRefusedFrom(history)]);
  const unplaced = history.filter((operation) => isIndeterminateWrite(operation) && !sightings.has(operation));
  const { slots, violations } = slotsFrom(placed, firstRevision, unplaced.length);
  const inDoubt = slots.flatMap(({ isGap, revision }) => (isGap ? [revision] : []));
  const fillers = new GapFillers({ unplaced, placed: seen, history, answered, floors, inDoubt });
  return [
    ...strange,
    ...sightings.violations,
    ...checkRealTime(placed, floors),
    ...checkCompaction(history, floors, firstRevision),
    ...violations,
    ...replay(slots, fillers, firstRevision),
  ];
}

/**
 * Returns the revisions with no known writer. A caller can read the whole store at each of them and at the preceding
 * revision, and add those reads to the history. Without such reads, the checker may have to guess too much and give up.
 */
export function revisionsInDoubt(history: readonly Operation[], firstRevision = 1): readonly number[] {
  const answered = history.filter(isAnswered).filter((operation) => checkShape(operation, firstRevision).length === 0);
  const sightings = new Sightings(new WrittenValues(history), answered);
  const { slots } = slotsFrom([...answered.map(placeOf), ...sightings.placed()], firstRevision, history.length);
  return slots.filter(({ isGap }) => isGap).map(({ revision }) => revision);
}

function isIndeterminateWrite({ call, outcome }: Operation): boolean {
  return outcome.kind === 'unknown' && isWriteCall(call);
}

function checkShape(operation: Answered, firstRevision: number): readonly string[] {
  const { call, outcome } = operation;
  const revisionMin = hasWritten(operation) ? firstRevision + 1 : firstRevision;
  if (isFitting(call, outcome.answer) && outcome.revision >= revisionMin) return [];
  return [
    `${describeOperation(operation)}: no such call can get such an answer in a store that began at ${firstRevision}`,
  ];
}

function placeOf(operation: Answered): Placed {
  return { operation, revision: operation.outcome.revision, isWrite: hasWritten(operation) };
}
