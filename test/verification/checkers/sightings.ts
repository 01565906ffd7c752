/** Matches each key-value that a read returned to the call that wrote it, which also resolves indeterminate writes. */
import { describeKeyValue, describeOperation } from './describe.ts';
import type { KeyValue, Operation } from './operation.ts';
import { type Answered, rangeReadsOf } from './operation-facts.ts';
import type { Placed } from './real-time.ts';
import type { WrittenValues } from './written-values.ts';

export class Sightings {
  readonly #values: WrittenValues;
  /** The revision at which each indeterminate call was observed. */
  readonly #revisions = new Map<Operation, number>();
  readonly #violations: string[] = [];
  /** The key-values whose violations have already been reported. */
  readonly #reported = new Set<string>();

  constructor(values: WrittenValues, answered: readonly Answered[]) {
    this.#values = values;
    for (const operation of answered) {
      for (const { answer } of rangeReadsOf(operation)) for (const kv of answer.kvs) this.#add(kv, operation);
    }
  }

  get violations(): readonly string[] {
    return this.#violations;
  }

  has(unknown: Operation): boolean {
    return this.#revisions.has(unknown);
  }

  placed(): readonly Placed[] {
    return [...this.#revisions].map(([operation, revision]) => ({ operation, revision, isWrite: true }));
  }

  #add(kv: KeyValue, seenBy: Operation): void {
    const writer = this.#values.writerOf(kv.key, kv.value);
    if (writer === undefined) {
      const others = this.#values.keysOf(kv.value);
      const elsewhere = others.length === 0 ? '' : ` there, but under ${others.join(', ')}`;
      this.#report(kv, seenBy, `no call wrote that${elsewhere}`);
    } else if (writer.outcome.kind === 'failed') {
      this.#report(kv, seenBy, `it was written by a call that failed: ${describeOperation(writer)}`);
    } else if (writer.outcome.kind === 'unknown') {
      const known = this.#revisions.get(writer) ?? kv.modRevision;
      this.#revisions.set(writer, known);
      if (known !== kv.modRevision) {
        this.#report(
          kv,
          seenBy,
          `it was also seen at revision ${known}, so it happened twice: ${describeOperation(writer)}`,
        );
      }
    }
  }

  #report(kv: KeyValue, seenBy: Operation, complaint: string): void {
    const shown = describeKeyValue(kv);
    if (this.#reported.has(shown)) return;
    this.#reported.add(shown);
    this.#violations.push(`${describeOperation(seenBy)} shows ${shown}: ${complaint}`);
  }
}
