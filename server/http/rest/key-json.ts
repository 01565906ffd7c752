/** JSON for keys and values. Bytes that are not UTF-8 are base64, in a field with the suffix `_base64`. */
import { isUtf8 } from 'node:buffer';
import type { KeyValue } from '../../../proto/gen/etcd/mvcc.ts';
import { leaseText } from './target.ts';

export function textOrBase64Field(name: string, bytes: Buffer): Readonly<Record<string, string>> {
  return isUtf8(bytes) ? { [name]: bytes.toString() } : { [`${name}_base64`]: bytes.toString('base64') };
}

export function keyJson(kv: KeyValue, hasValue = true): object {
  return {
    ...textOrBase64Field('key', kv.key),
    ...(hasValue && textOrBase64Field('value', kv.value)),
    create_revision: Number(kv.createRevision),
    mod_revision: Number(kv.modRevision),
    version: Number(kv.version),
    ...(kv.lease !== 0n && { lease: leaseText(kv.lease) }),
  };
}

/** Escaping makes a text up to six times as long, so a longer one is converted in slices. */
const SLICE_LENGTH = 64 * 1024;

/** Like JSON.stringify for an object without nested values, but the result is outside the heap. */
export function jsonBytes(entry: object): Buffer {
  const fields = Object.entries(entry as Readonly<Record<string, unknown>>);
  if (!fields.some(([, value]) => typeof value === 'string' && value.length > SLICE_LENGTH))
    return Buffer.from(JSON.stringify(entry));
  const pieces = fields.flatMap(([name, value], place) => [
    Buffer.from(`${place === 0 ? '{' : ','}${JSON.stringify(name)}:`),
    ...(typeof value === 'string' ? quoted(value) : [Buffer.from(JSON.stringify(value))]),
  ]);
  return Buffer.concat([...pieces, Buffer.from('}')]);
}

/** A surrogate pair that spans two slices becomes two escape sequences, which JSON reads as one character. */
function quoted(text: string): Buffer[] {
  const slices = Array.from({ length: Math.ceil(text.length / SLICE_LENGTH) }, (_, place) =>
    Buffer.from(JSON.stringify(text.slice(place * SLICE_LENGTH, (place + 1) * SLICE_LENGTH)).slice(1, -1)),
  );
  return [Buffer.from('"'), ...slices, Buffer.from('"')];
}
