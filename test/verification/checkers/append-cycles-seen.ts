/**
 * Maps each element to the transaction that appended it, and infers which transactions committed: the successful ones,
 * and each indeterminate one whose element a committed transaction has read.
 */
import { describeList, describeRecord } from './append-cycles-describe.ts';
import type { Findings } from './append-cycles-findings.ts';
import type { AppendOp, AppendRecord } from './append-op.ts';

export interface Appended {
  readonly record: AppendRecord;
  readonly key: string;
  /** The elements that the same transaction appended to the same key just before and just after this one. */
  readonly previous: string | undefined;
  readonly next: string | undefined;
}

export interface Seen {
  readonly appended: ReadonlyMap<string, Appended>;
  /** The committed transactions in recording order, which orders a client's calls that took zero time. */
  readonly happened: readonly AppendRecord[];
  /** Reads that contain a duplicate, garbage or aborted element. No dependencies are inferred from them. */
  readonly unsound: ReadonlySet<AppendOp>;
}

export type ReadOp = Extract<AppendOp, { kind: 'read' }>;

export function analyzeReads(records: readonly AppendRecord[], findings: Findings): Seen {
  const appended = appendedIn(records, findings);
  const queue = records.filter(({ outcome }) => outcome === 'ok');
  const happened = new Set(queue);
  const unsound = new Set<AppendOp>();
  const scans = new Map<string, Scan>();
  // The queue grows during iteration: once a transaction is known to have committed, its reads count too.
  for (const record of queue) {
    for (const op of record.ops) {
      if (op.kind === 'append') continue;
      const scan = scans.get(op.key) ?? new Scan();
      scans.set(op.key, scan);
      const isSound = scan.take(op.list, (element, isAgain) => {
        const source = appended.get(element);
        const fault = faultOf(op, element, source, isAgain);
        if (fault !== undefined) {
          findings.add(`${op.key} ${element}`, () => `${describeRecord(record)}: ${fault}`);
        } else if (source?.record.outcome === 'unknown' && !happened.has(source.record)) {
          happened.add(source.record);
          queue.push(source.record);
        }
        return fault === undefined;
      });
      if (!isSound) unsound.add(op);
    }
  }
  return { appended, happened: records.filter((record) => happened.has(record)), unsound };
}

function appendedIn(records: readonly AppendRecord[], findings: Findings): ReadonlyMap<string, Appended> {
  const appended = new Map<string, Appended>();
  for (const record of records) {
    const own = record.ops.filter((op) => op.kind === 'append');
    for (const [place, { key, element }] of own.entries()) {
      const known = appended.get(element);
      if (known !== undefined) {
        const both = () => `${describeRecord(known.record)}, and ${describeRecord(record)}`;
        findings.add(`twice ${element}`, () => `invalid history: ${element} is appended twice: ${both()}`);
      }
      const previous = own.findLast((other, at) => at < place && other.key === key)?.element;
      const next = own.find((other, at) => at > place && other.key === key)?.element;
      appended.set(element, { record, key, previous, next });
    }
  }
  return appended;
}

function faultOf(
  { key, list }: ReadOp,
  element: string,
  source: Appended | undefined,
  isAgain: boolean,
): string | undefined {
  if (source?.key === key && source.record.outcome !== 'failed' && !isAgain) return undefined;
  const where = `${key} ${describeList(list)}`;
  if (isAgain) return `duplicate: ${element} appears twice in ${where}`;
  if (source === undefined) return `garbage: ${element} in ${where} was never appended`;
  const by = describeRecord(source.record);
  if (source.key !== key) return `garbage: ${element} in ${where} was appended to ${source.key}, by ${by}`;
  return `aborted read: ${element} in ${where} comes from a failed transaction, ${by}`;
}

/**
 * Validates the lists read from one key incrementally: the prefix shared with the longest list is not checked again.
 */
class Scan {
  #longest: readonly string[] = [];
  /** The length of the valid prefix of the longest list. */
  #soundLength = 0;
  readonly #elements = new Set<string>();

  /** Calls `checkElement` on each new element, and returns whether the whole list is valid. */
  take(list: readonly string[], checkElement: (element: string, isAgain: boolean) => boolean): boolean {
    const shared = sharedLength(list, this.#longest);
    if (shared === list.length) return shared <= this.#soundLength;
    const isLonger = shared === this.#longest.length;
    const before = isLonger ? this.#elements : new Set(list.slice(0, shared));
    let soundLength = Math.min(shared, this.#soundLength);
    for (const [place, element] of list.entries()) {
      if (place < shared) continue;
      if (checkElement(element, before.has(element)) && soundLength === place) soundLength += 1;
      before.add(element);
    }
    if (isLonger) {
      this.#longest = list;
      this.#soundLength = soundLength;
    }
    return soundLength === list.length;
  }
}

/** Returns the length of the common prefix of two lists. */
export function sharedLength(a: readonly string[], b: readonly string[]): number {
  const end = Math.min(a.length, b.length);
  let length = 0;
  while (length < end && a[length] === b[length]) length += 1;
  return length;
}
