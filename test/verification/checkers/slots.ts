/** Groups the operations of a history by the revisions that the server reported. */
import { describeOperation } from './describe.ts';
import type { Operation, Range } from './operation.ts';
import { type Answered, isAnswered } from './operation-facts.ts';
import type { Placed } from './real-time.ts';

/** The operations at one revision: the write that created it, and the reads and compactions that ran at it. */
export interface Slot {
  readonly revision: number;
  /** True if the revision's writer is unknown. The first revision, the empty store, has no writer and is not a gap. */
  readonly isGap: boolean;
  readonly write: Operation | undefined;
  /** The reads with this revision in their response header, regardless of the revision that they requested. */
  readonly reads: readonly Answered[];
  /** The later reads that requested this revision. Checking them here exposes a wrong guess early. */
  readonly pastReads: readonly Answered[];
  /** Sorted by target revision, the only order in which they can all succeed. */
  readonly compacts: readonly Answered[];
}

interface Contents {
  readonly writes: Operation[];
  readonly reads: Answered[];
  readonly pastReads: Answered[];
  readonly compacts: Answered[];
}

/** Returns a slot for each revision up to the highest one observed. At most `unknowns` of them may be gaps. */
export function slotsFrom(
  placed: readonly Placed[],
  firstRevision: number,
  unknowns: number,
): { readonly slots: readonly Slot[]; readonly violations: readonly string[] } {
  const contents = new Map<number, Contents>();
  contentsAt(contents, firstRevision);
  for (const { operation, revision, isWrite } of placed) {
    const { writes, reads, compacts } = contentsAt(contents, revision);
    if (isWrite) writes.push(operation);
    else if (isAnswered(operation)) (operation.call.kind === 'compact' ? compacts : reads).push(operation);
    const { call } = operation;
    if (call.kind === 'range' && isAnswered(operation) && readsPast(call, revision)) {
      contentsAt(contents, Math.max(firstRevision, call.revision)).pastReads.push(operation);
    }
  }
  const violations = [...contents].flatMap(([revision, { writes }]) => madeTwice(revision, writes));
  const gaps = gapsIn(contents, firstRevision, unknowns);
  if (gaps.length > unknowns) violations.push(...gaps.map((revision) => `revision ${revision} was made by no call`));
  else for (const revision of gaps) contentsAt(contents, revision);
  const slots = [...contents].map(([revision, { writes, reads, pastReads, compacts }]) => ({
    revision,
    isGap: writes.length === 0 && revision !== firstRevision,
    write: writes[0],
    reads,
    pastReads,
    compacts: compacts.toSorted((a, b) => targetOf(a) - targetOf(b)),
  }));
  return { slots: slots.sort((a, b) => a.revision - b.revision), violations };
}

function contentsAt(contents: Map<number, Contents>, revision: number): Contents {
  const known = contents.get(revision);
  if (known !== undefined) return known;
  const created = { writes: [], reads: [], pastReads: [], compacts: [] };
  contents.set(revision, created);
  return created;
}

/** Returns the revisions with no known writer, but at most `unknowns + 1` of them. */
function gapsIn(contents: ReadonlyMap<number, Contents>, firstRevision: number, unknowns: number): readonly number[] {
  const last = [...contents.keys()].reduce((a, b) => Math.max(a, b));
  const gaps: number[] = [];
  for (let revision = firstRevision + 1; revision <= last && gaps.length <= unknowns; revision += 1) {
    if ((contents.get(revision)?.writes.length ?? 0) === 0) gaps.push(revision);
  }
  return gaps;
}

/** Returns whether a range requests an explicit revision that is not after `answeredFrom`. */
export function readsPast({ revision }: Range, answeredFrom: number): boolean {
  return revision > 0 && revision <= answeredFrom;
}

function madeTwice(revision: number, writes: readonly Operation[]): readonly string[] {
  if (writes.length < 2) return [];
  return [`revision ${revision} was made by ${writes.map(describeOperation).join(', and by ')}`];
}

function targetOf({ call }: Operation): number {
  return call.kind === 'compact' ? call.revision : 0;
}
