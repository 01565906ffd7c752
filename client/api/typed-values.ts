/** Converts between stored bytes and values that a schema has validated, for keyspaces and recipes. */
import { invalidArgument, QuorateError } from '../core/quorate-error.js';
import type { Bytes } from '../wire/bytes.js';
import type { SchemaIssue, SchemaResult, StandardSchema } from './standard-schema.js';

/** Serializes typed values. */
export interface Codec {
  encode(value: unknown): Bytes;
  /** May throw for malformed input, which is reported as INVALID_VALUE. */
  decode(bytes: Uint8Array): unknown;
}

export const json: Codec = {
  encode: (value) => JSON.stringify(value),
  decode: (bytes) => JSON.parse(new TextDecoder().decode(bytes)),
};

/** `encode` and `decode` reject with INVALID_VALUE. */
export class TypedValues<Input, Output> {
  readonly #schema: StandardSchema<Input, Output>;
  readonly #codec: Codec;

  constructor(schema: StandardSchema<Input, Output>, codec = json) {
    this.#schema = schema;
    this.#codec = codec;
  }

  async encode(value: Input): Promise<Bytes> {
    await this.#checked(value, 'the value to write');
    return orInvalid('the codec cannot encode the value', () => this.#codec.encode(value));
  }

  /** `key` names the value in an error. */
  async decode(bytes: Uint8Array, key: string): Promise<Output> {
    return this.#checked(
      orInvalid(`cannot decode the value of ${key}`, () => this.#codec.decode(bytes)),
      key,
    );
  }

  async #checked(value: unknown, what: string): Promise<Output> {
    let result: SchemaResult<Output>;
    try {
      result = await this.#schema['~standard'].validate(value);
    } catch (error) {
      throw new QuorateError('INVALID_VALUE', { detail: `${what}: the schema threw an error`, cause: error });
    }
    if (result.issues === undefined) return result.value;
    const issues: readonly SchemaIssue[] = result.issues;
    const detail = `${what}: ${issues.map(({ message }) => message).join('; ')}`;
    throw new QuorateError('INVALID_VALUE', { detail, cause: issues });
  }
}

/** Throws INVALID_ARGUMENT unless `schema` implements Standard Schema. Otherwise every value would seem invalid. */
export function checkSchema(name: string, schema: StandardSchema<unknown, unknown> | undefined): void {
  if (typeof schema?.['~standard']?.validate === 'function') return;
  throw invalidArgument(`${name} must be a Standard Schema, as from zod or valibot`);
}

/** Runs a user's codec, and reports its exception as INVALID_VALUE. */
export function orInvalid<Result>(detail: string, convert: () => Result): Result {
  try {
    return convert();
  } catch (error) {
    throw new QuorateError('INVALID_VALUE', { detail, cause: error });
  }
}
