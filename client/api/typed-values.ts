/** Converts between stored bytes and values that a schema has validated, for keyspaces and recipes. */
import { invalidArgument, QuorateError } from '../core/quorate-error.ts';
import type { Bytes } from '../wire/bytes.ts';
import { JsonLoss, stringifyForSchema, stringifyPlain } from './json-loss.ts';
import type { SchemaIssue, SchemaResult, StandardSchema } from './standard-schema.ts';

/** Serializes typed values. */
export interface Codec {
  encode(value: unknown): Bytes;
  /** May throw for malformed input, which is reported as INVALID_VALUE. */
  decode(bytes: Uint8Array): unknown;
}

const utf8 = new TextDecoder();

export const json: Codec = {
  encode: stringifyForSchema,
  decode: (bytes) => JSON.parse(utf8.decode(bytes)),
};

/** Rejects the values that a reader would get back with another type, because no schema converts them. */
export const plainJson: Codec = {
  ...json,
  encode(value) {
    if (value !== undefined) return stringifyPlain(value);
    throw new JsonLoss('JSON does not preserve the undefined value: pass null instead');
  },
};

/** Extends a JSON codec. JSON has no text for undefined, so it is stored as an empty value. */
export function orUndefined(codec: Codec): Codec {
  return {
    encode: (value) => (value === undefined ? '' : codec.encode(value)),
    decode: (bytes) => (bytes.length === 0 ? undefined : codec.decode(bytes)),
  };
}

export function anyValue<Value>(): StandardSchema<Value, Value> {
  return { '~standard': { version: 1, vendor: 'quorate', validate: (value) => ({ value: value as Value }) } };
}

const SCHEMA_RULE = 'must be a Standard Schema, as from zod or valibot';
const UNREADABLE = 'the value to write could not be read back after encoding';

/** A value that has passed its schema. */
export type Checked<Output> = { readonly value: Output } | Promise<{ readonly value: Output }>;

/** `encode` and `decode` reject with INVALID_VALUE. */
export class TypedValues<Input, Output> {
  readonly #schema: StandardSchema<Input, Output>;
  readonly #codec: Codec;

  constructor(schema: StandardSchema<Input, Output>, codec = json) {
    this.#schema = schema;
    this.#codec = codec;
  }

  /**
   * Validates and serializes a value. Also rejects a value that `decode` could not read back, such as a Date that JSON
   * turns into a string.
   */
  async encode(value: Input): Promise<Bytes> {
    await this.#checked(value, 'the value to write');
    const encoded = orInvalid('the codec cannot encode the value', () => this.#codec.encode(value));
    if (typeof encoded !== 'string' && !(encoded instanceof Uint8Array)) {
      const detail = `the codec must return a string or a Uint8Array, not ${typeof encoded}`;
      throw new QuorateError('INVALID_VALUE', { detail });
    }
    // The codec gets a copy, because it may decode in place.
    await this.#read(Buffer.from(encoded), UNREADABLE, `${UNREADABLE}: the codec cannot decode it`);
    return encoded;
  }

  /** `key` names the value in an error. */
  async decode(bytes: Uint8Array, key: string): Promise<Output> {
    return (await this.decodeEagerly(bytes, key)).value;
  }

  /** Like `decode`, but returns a promise only for an asynchronous schema, and otherwise throws its errors. */
  decodeEagerly(bytes: Uint8Array, key: string): Checked<Output> {
    return this.#read(bytes, key, `cannot decode the value of ${key}`);
  }

  #read(bytes: Uint8Array, what: string, codecFailure: string): Checked<Output> {
    const decoded = orInvalid(codecFailure, () => this.#codec.decode(bytes));
    return this.#checked(decoded, what);
  }

  #checked(value: unknown, what: string): Checked<Output> {
    let result: SchemaResult<Output> | Promise<SchemaResult<Output>>;
    try {
      result = this.#schema['~standard'].validate(value);
    } catch (error) {
      throw this.#schemaFailure(error, what);
    }
    if (!('then' in result)) return accepted(result, what);
    return Promise.resolve(result).then(
      (settled) => accepted(settled, what),
      (error: unknown) => Promise.reject(this.#schemaFailure(error, what)),
    );
  }

  #schemaFailure(cause: unknown, what: string): QuorateError {
    const reason = isSchema(this.#schema) ? 'the schema threw an error' : `the option value ${SCHEMA_RULE}`;
    return new QuorateError('INVALID_VALUE', { detail: `${what}: ${reason}`, cause });
  }
}

function accepted<Output>(result: SchemaResult<Output>, what: string): { readonly value: Output } {
  if (result.issues === undefined) return result;
  const issues: readonly SchemaIssue[] = result.issues;
  const detail = `${what}: ${issues.map(describeIssue).join('; ')}`;
  throw new QuorateError('INVALID_VALUE', { detail, cause: issues });
}

/** Prefixes the message with the path of the field. A path can contain any key of a Map, which may have no text form. */
function describeIssue({ message, path }: SchemaIssue): string {
  if (!Array.isArray(path) || path.length === 0) return message;
  const names = Array.from<NonNullable<SchemaIssue['path']>[number], string>(path, (segment) => {
    const key = typeof segment === 'object' ? segment?.key : segment;
    return key === undefined || typeof key === 'object' ? '?' : String(key);
  });
  return `${names.join('.')}: ${message}`;
}

/** Throws INVALID_ARGUMENT unless `schema` implements Standard Schema. Otherwise every value would seem invalid. */
export function checkSchema(name: string, schema: StandardSchema<unknown, unknown> | undefined): void {
  if (!isSchema(schema)) throw invalidArgument(`${name} ${SCHEMA_RULE}`);
}

function isSchema(schema: StandardSchema<unknown, unknown> | undefined): boolean {
  return typeof schema?.['~standard']?.validate === 'function';
}

/** Runs a user's codec, and reports its exception as INVALID_VALUE. */
export function orInvalid<Result>(detail: string, convert: () => Result): Result {
  try {
    return convert();
  } catch (error) {
    throw new QuorateError('INVALID_VALUE', {
      detail: error instanceof JsonLoss ? error.message : detail,
      cause: error,
    });
  }
}
