/** Controls how the client's objects appear in `console.log` and `JSON.stringify`. */
import { isUtf8 } from 'node:buffer';

interface Printable {
  toJSON(): object;
}

type Inspect = (value: object, options: object) => string;

/** Makes `console.log` and `util.inspect` print the result of `toJSON()` for instances of a class. */
export function printAsJson(type: { readonly name: string; readonly prototype: Printable }): void {
  Object.defineProperty(type.prototype, Symbol.for('nodejs.util.inspect.custom'), {
    value(this: Printable, depth: number | null, options: object, inspect: Inspect): string {
      return `${type.name} ${inspect(this.toJSON(), { ...options, depth })}`;
    },
  });
}

/** Adds `json` to the object as a non-enumerable `toJSON` method, and returns the object. */
export function withJson<Value extends object>(object: Value, json: () => object): Value {
  return Object.defineProperty(object, 'toJSON', { value: json });
}

/** Returns the bytes as a string if they are valid UTF-8, and otherwise as `{ base64 }`. */
export function printedBytes(bytes: Uint8Array): string | { readonly base64: string } {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  return isUtf8(buffer) ? buffer.toString() : { base64: buffer.toString('base64') };
}
