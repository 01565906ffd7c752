/** Applies rows to the cluster. The record `quorate-outbox/ID/applied` has the IDs of the last batch, 16 bytes each. */
import { OUTBOX_DIRECTORY } from '../../../common/recipes/layouts.ts';
import { cmp, put } from '../../api/txn.ts';
import type { Client } from '../../client.ts';
import type { ErrorCode } from '../../core/error-code.ts';
import { type Revision, revision } from '../../core/ids.ts';
import { isQuorateError, QuorateError } from '../../core/quorate-error.ts';
import type { Term } from '../../recipes/elections/term.ts';
import type { Binding } from './binding.ts';
import { type Row, RowOps } from './row.ts';

/** The default of `--max-txn-ops`, less one operation each for the record and the fence. */
const BATCH_OPS_MAX = 126;
/** The most operations that storing a schedule needs, with one for the nesting of its transaction. */
const SCHEDULE_OPS = 6;
/** With a job's names and header, a batch stays below the default of `--max-request-bytes`. */
const BATCH_BYTES_MAX = 1024 * 1024;
const REQUEST_MS = 10_000;

/** The errors that a row can cause. Every other error concerns the cluster or the relay. */
const REFUSALS: readonly ErrorCode[] = [
  'DUPLICATE_KEY',
  'EMPTY_KEY',
  'INVALID_ARGUMENT',
  'INVALID_QUEUE',
  'PERMISSION_DENIED',
  'QUEUE_FULL',
  'REQUEST_TOO_LARGE',
  'TOO_MANY_OPS',
  'TOO_MANY_WRITES',
  'UNSUPPORTED',
];

/** The first rows have been `applied`, or the first row was `refused` on its own. */
export type BatchResult =
  | { readonly kind: 'applied'; readonly rows: readonly Row[] }
  | { readonly kind: 'refused'; readonly error: QuorateError };

const recordKey = (id: string): string => `${OUTBOX_DIRECTORY}${id}/applied`;

export class Batches {
  readonly #client: Client;
  readonly #term: Term;
  readonly #binding: Binding;
  readonly #options: { readonly signal: AbortSignal; readonly timeout: number };
  readonly #ops: RowOps;
  #recordRevision: Revision = revision(0);
  /** The operations of the next batch. A refusal halves the number, and a success doubles it up to `#opsMax`. */
  #opsLimit = BATCH_OPS_MAX;
  #opsMax = BATCH_OPS_MAX;

  constructor(client: Client, term: Term, binding: Binding, signal: AbortSignal) {
    this.#client = client;
    this.#term = term;
    this.#binding = binding;
    this.#options = { signal, timeout: REQUEST_MS };
    this.#ops = new RowOps(client);
  }

  /** Returns the IDs of rows that have taken effect. They must be deleted before the next batch overwrites the record. */
  async readRecord(): Promise<readonly string[]> {
    const { id, previousId } = this.#binding;
    const read = (outboxId: string) => this.#client.kv.get(recordKey(outboxId), this.#options);
    const records = await Promise.all([read(id), previousId === undefined ? null : read(previousId)]);
    this.#recordRevision = records[0]?.modRevision ?? revision(0);
    return records.flatMap(
      (kv) =>
        Buffer.from(kv?.value ?? '')
          .toString('hex')
          .match(/.{32}/g) ?? [],
    );
  }

  /** Applies as many of the first rows as fit. After a rejection, the caller must continue with `readRecord`. */
  async applyFirst(rows: readonly Row[]): Promise<BatchResult> {
    for (;;) {
      const { batch, ops } = firstBatch(rows, this.#opsLimit);
      try {
        await this.#commit(batch);
        this.#opsLimit = Math.min(2 * this.#opsLimit, this.#opsMax);
        return { kind: 'applied', rows: batch };
      } catch (error) {
        if (!isQuorateError(error) || !REFUSALS.includes(error.code) || error.outcome !== 'notApplied') throw error;
        if (batch.length === 1) return { kind: 'refused', error };
        this.#opsLimit = Math.floor(ops / 2);
        if (error.code === 'TOO_MANY_OPS') this.#opsMax = this.#opsLimit;
      }
    }
  }

  async #commit(batch: readonly Row[]): Promise<void> {
    const ops = await Promise.all(batch.map((row) => this.#ops.opOf(row, this.#options.signal)));
    const key = recordKey(this.#binding.id);
    const result = await this.#client
      .txn()
      .require(this.#term)
      // A batch that was given up can still arrive in the same term, and so pass the fence.
      .if(cmp(key).modRevision.equals(this.#recordRevision))
      .then(put(key, Buffer.from(batch.map(({ id }) => id).join(''), 'hex')), ...ops)
      .commit(this.#options);
    if (!result.ok) throw new QuorateError('OUTCOME_UNKNOWN', { detail: 'another batch has changed the record' });
    this.#recordRevision = result.revision;
  }
}

/** Returns at least one row. A transaction cannot write a key or a schedule twice. */
function firstBatch(rows: readonly Row[], opsLimit: number): { readonly batch: readonly Row[]; readonly ops: number } {
  const batch: Row[] = [];
  const written = new Set<string | undefined>();
  let ops = 0;
  let bytes = 0;
  for (const row of rows) {
    const rowOps = row.fields['kind'] === 'schedule' ? SCHEDULE_OPS : 1;
    bytes += row.key.length + row.value.length;
    const fits = ops + rowOps <= opsLimit && bytes <= BATCH_BYTES_MAX && !(row.overwrites && written.has(row.lane));
    if (!fits && batch.length > 0) break;
    if (row.overwrites) written.add(row.lane);
    batch.push(row);
    ops += rowOps;
  }
  return { batch, ops };
}
