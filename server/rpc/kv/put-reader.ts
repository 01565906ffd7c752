/**
 * A hand-written fast decoder for PutRequest, the most frequent message. It handles the encoding that nearly all
 * clients produce and must agree with the generated decoder, which handles every other encoding.
 */
import type { PutRequest } from '@quorate/proto/etcd/kv.js';
import { WireReader } from '../../lib/wire-reader.js';

export const putTag = {
  key: 0x0a,
  value: 0x12,
  lease: 0x18,
  prevKv: 0x20,
  ignoreValue: 0x28,
  ignoreLease: 0x30,
} as const;
const EMPTY = Buffer.alloc(0);

/** Decodes a put; key and value are views of `bytes`. Returns undefined for reordered, repeated or unknown fields. */
export function readPut(bytes: Buffer): PutRequest | undefined {
  const reader = new WireReader(bytes);
  const request = {
    key: reader.has(putTag.key) ? reader.bytes() : EMPTY,
    value: reader.has(putTag.value) ? reader.bytes() : EMPTY,
    lease: reader.has(putTag.lease) ? reader.varint64() : 0n,
    prevKv: reader.has(putTag.prevKv) && reader.varint() !== 0,
    ignoreValue: reader.has(putTag.ignoreValue) && reader.varint() !== 0,
    ignoreLease: reader.has(putTag.ignoreLease) && reader.varint() !== 0,
  };
  return reader.isAt(bytes.length) ? request : undefined;
}
