/** The stored record of `client.once`: the encoded result, or the reason why the result was refused. */
import type { TypedValues } from '../../api/typed-values.ts';
import { isQuorateError, QuorateError } from '../../core/quorate-error.ts';
import { bufferFrom } from '../../wire/bytes.ts';

/** No JSON text starts like this, so a reader that only decodes the record fails too. */
const REFUSAL_PREFIX = Buffer.from('\0quorate refused this result: ');
const REASON_LENGTH_MAX = 1_000;

/** Encodes and decodes the record for one call. */
export class OnceRecord<Result> {
  readonly #key: string;
  readonly #values: TypedValues<Result, Result>;
  /** The error of this call's own result. Its `cause` is not stored. */
  #refusal: QuorateError | undefined;

  constructor(key: string, values: TypedValues<Result, Result>) {
    this.#key = key;
    this.#values = values;
  }

  /** Encodes an invalid result as a refusal. Rejects instead if the codec and schema would read that as a result. */
  async encode(result: Result): Promise<Buffer> {
    try {
      return bufferFrom(await this.#values.encode(result));
    } catch (error) {
      if (!isQuorateError(error, 'INVALID_VALUE')) throw error;
      this.#refusal = error;
      const record = Buffer.concat([REFUSAL_PREFIX, Buffer.from(error.detail.slice(0, REASON_LENGTH_MAX))]);
      const [read] = await Promise.allSettled([this.#values.decode(Buffer.from(record), this.#key)]);
      if (read.status === 'fulfilled') throw error;
      return record;
    }
  }

  /** Rejects with INVALID_VALUE for a refusal, and for a result that the codec or schema cannot read. */
  async decode(stored: Uint8Array): Promise<Result> {
    const record = bufferFrom(stored);
    if (!record.subarray(0, REFUSAL_PREFIX.length).equals(REFUSAL_PREFIX))
      return this.#values.decode(stored, this.#key);
    const reason = record.toString('utf8', REFUSAL_PREFIX.length);
    const detail = `the function of ${this.#key} has run, but its result was refused: ${reason}. To run it again, delete that key`;
    throw new QuorateError('INVALID_VALUE', {
      detail,
      outcome: 'unknown',
      ...(this.#refusal && { cause: this.#refusal.cause }),
    });
  }
}
