/** The stored record of `client.once`: the encoded result, or a refusal with its reason and the result as JSON. */
import { stringifyResult } from '../../api/json-loss.ts';
import type { StandardSchema } from '../../api/standard-schema.ts';
import { anyValue, type Codec, json, orUndefined, TypedValues } from '../../api/typed-values.ts';
import { isQuorateError, QuorateError } from '../../core/quorate-error.ts';
import { bufferFrom } from '../../wire/bytes.ts';
import { taggedJson } from './tagged-json.ts';

/** A refusal is a prefix, the reason and, if the result is kept, SEPARATOR and JSON. No JSON text starts with a prefix. */
const KEPT_PREFIX = Buffer.from('\0quorate kept this result: ');
/** A client of 0.11.0 recognizes only this prefix, but its error then advises deleting the key. */
const REFUSED_PREFIX = Buffer.from('\0quorate refused this result: ');
const SEPARATOR = '\0';
const REASON_LENGTH_MAX = 1_000;
/** Below the members' default request limit, because the function runs again if its record cannot be stored. */
const KEPT_BYTES_MAX = 1_048_576;

const resultJson: Codec = { ...json, encode: stringifyResult };

/** Encodes and decodes the record for one call. */
export class OnceRecord<Result> {
  readonly #key: string;
  readonly #values: TypedValues<Result, Result>;
  /** Reads a kept result. That needs a schema, which restores and checks the types that JSON has changed. */
  readonly #keptValues: TypedValues<Result, Result> | undefined;
  /** The error of this call's own result. Its `cause` is not stored. */
  #refusal: QuorateError | undefined;

  constructor(key: string, schema: StandardSchema<Result, Result> | undefined, codec: Codec | undefined) {
    this.#key = key;
    this.#values = new TypedValues(schema ?? anyValue(), codec ?? orUndefined(schema ? json : resultJson));
    this.#keptValues = schema && new TypedValues(schema, taggedJson);
  }

  /** Encodes an invalid result as a refusal. */
  async encode(result: Result): Promise<Buffer> {
    try {
      return bufferFrom(await this.#values.encode(result));
    } catch (error) {
      if (!isQuorateError(error, 'INVALID_VALUE')) throw error;
      this.#refusal = error;
      const reason = error.detail.slice(0, REASON_LENGTH_MAX).replaceAll(SEPARATOR, ' ');
      const kept = keptJsonOf(result);
      const body = Buffer.from(kept === undefined ? reason : reason + SEPARATOR + kept);
      // A client of 0.11.0 passes KEPT_PREFIX to the codec, and must not get a result from it.
      const [read] = await Promise.allSettled([this.#values.decode(Buffer.concat([KEPT_PREFIX, body]), this.#key)]);
      return Buffer.concat([read.status === 'rejected' ? KEPT_PREFIX : REFUSED_PREFIX, body]);
    }
  }

  /** Rejects with INVALID_VALUE for a result that this call cannot read. */
  async decode(stored: Uint8Array): Promise<Result> {
    const record = bufferFrom(stored);
    const prefix = [KEPT_PREFIX, REFUSED_PREFIX].find((one) => record.subarray(0, one.length).equals(one));
    if (prefix === undefined) return this.#values.decode(stored, this.#key);
    const [reason, kept] = record.toString('utf8', prefix.length).split(SEPARATOR);
    const refusal = (advice: string, cause = this.#refusal?.cause): QuorateError =>
      new QuorateError('INVALID_VALUE', {
        detail: `the function of ${this.#key} has run, but its result was refused: ${reason}. ${advice}`,
        outcome: 'unknown',
        ...(cause !== undefined && { cause }),
      });
    if (kept === undefined) throw refusal('The result was not kept: to supply one, write it to that key');
    const advice = 'The result is kept as JSON: to read it, pass a schema that accepts it as the option value';
    if (this.#keptValues === undefined) throw refusal(advice);
    return this.#keptValues.decode(Buffer.from(kept), 'the kept result').catch((error: QuorateError) => {
      throw refusal(`${advice} (${error.detail})`, error.cause);
    });
  }
}

/** Returns undefined for a result that is too large or has no JSON text, such as a cyclic one. */
function keptJsonOf(result: unknown): string | undefined {
  try {
    const text = taggedJson.encode(result);
    return Buffer.byteLength(text) <= KEPT_BYTES_MAX ? text : undefined;
  } catch {
    return undefined;
  }
}
