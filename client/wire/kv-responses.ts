/** Decodes Range, Put, DeleteRange and Compact responses. Field numbers follow proto/etcd/kv.proto. */
import type { Revision } from '../core/ids.ts';
import type { ResponseReader } from './response-reader.ts';
import type { KeyValue } from './key-value.ts';

const HEADER = 10;

/** The result of reading a range of keys. */
export interface RangeResult {
  readonly entries: readonly KeyValue[];
  /** True if the range has more keys than `limit` allowed. */
  readonly more: boolean;
  /** The number of keys in the whole range, regardless of `limit`. */
  readonly count: number;
  /** The store revision when the read was served. */
  readonly revision: Revision;
}

/** The result of a put. `revision` is the store revision after the write. */
export interface PutResult {
  readonly revision: Revision;
  /** The previous key-value pair, or null if the key did not exist. Only present with `prevKv`. */
  readonly prev?: KeyValue | null;
}

/** The result of a delete. `revision` is the store revision after it, which is unchanged if no key matched. */
export interface DeleteResult {
  readonly revision: Revision;
  /** The number of deleted keys. */
  readonly deleted: number;
  /** The deleted key-value pairs. Only present with `prevKv`. */
  readonly prev?: readonly KeyValue[];
}

/** The result of a compaction. `revision` is the current store revision, not the compaction revision. */
export interface CompactResult {
  readonly revision: Revision;
}

export function readRange(reader: ResponseReader): RangeResult {
  const entries: KeyValue[] = [];
  let more = false;
  let count = 0;
  while (!reader.isAtEnd) {
    const tag = reader.tag();
    switch (tag) {
      case HEADER:
        reader.header();
        break;
      case 18:
        entries.push(reader.keyValue());
        break;
      case 24:
        more = reader.boolean();
        break;
      case 32:
        count = reader.number();
        break;
      default:
        reader.skip(tag);
    }
  }
  return { entries, more, count, revision: reader.revision };
}

/** Decodes a RangeStreamResponse, whose only field is a RangeResponse. */
export function readRangeChunk(reader: ResponseReader): RangeResult {
  for (let tag = reader.tag(); tag !== 10; tag = reader.tag()) reader.skip(tag);
  reader.enter();
  return readRange(reader);
}

/** Decodes the RangeResponse for a single key. Returns null if the key does not exist. */
export function readOne(reader: ResponseReader): KeyValue | null {
  let found: KeyValue | null = null;
  while (!reader.isAtEnd) {
    const tag = reader.tag();
    if (tag === HEADER) reader.header();
    else if (tag === 18) found = reader.keyValue();
    else reader.skip(tag);
  }
  return found;
}

/** Decodes a response of which only the header matters, such as a PutResponse or a CompactionResponse. */
export function readPut(reader: ResponseReader): PutResult {
  while (!reader.isAtEnd) {
    const tag = reader.tag();
    if (tag === HEADER) reader.header();
    else reader.skip(tag);
  }
  return { revision: reader.revision };
}

export function readPutWithPrev(reader: ResponseReader): PutResult {
  // `PutResponse.prev_kv` has the same field number and type as `RangeResponse.kvs`.
  const prev = readOne(reader);
  return { revision: reader.revision, prev };
}

/** Decodes a DeleteRangeResponse. `hasPrev` is true if the request set `prev_kv`. */
export function readDelete(reader: ResponseReader, hasPrev: boolean): DeleteResult {
  const prev: KeyValue[] = [];
  let deleted = 0;
  while (!reader.isAtEnd) {
    const tag = reader.tag();
    if (tag === HEADER) reader.header();
    else if (tag === 16) deleted = reader.number();
    else if (tag === 26) prev.push(reader.keyValue());
    else reader.skip(tag);
  }
  return hasPrev ? { revision: reader.revision, deleted, prev } : { revision: reader.revision, deleted };
}
