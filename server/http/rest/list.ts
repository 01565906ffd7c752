/**
 * The REST endpoint GET /kv/PREFIX?list: lists the keys that start with PREFIX, one per line. With a `delimiter`, keys
 * that contain it after the prefix are grouped into `folder` entries with a count, like common prefixes in S3.
 */
import { KVDefinition, RangeRequest, type RangeResponse } from '../../../proto/gen/etcd/kv.ts';
import type { KeyValue } from '../../../proto/gen/etcd/mvcc.ts';
import { BOUNDLESS, endOfPrefix } from '../../../common/key-range.ts';
import { type Exchange, reply } from '../reply.ts';
import { JSON_TYPE } from '../routes.ts';
import type { Calls } from './calls.ts';
import { jsonBytes, keyJson, textOrBase64Field } from './key-json.ts';
import { BadRequest, type Target } from './target.ts';

const LIMIT = 100;
const LIMIT_MAX = 1_000;
/** The number of keys read per range request when grouping by a delimiter. */
const PAGE = 1_000;
/** A listing is cut off after the entry that brings the total size of its values to this many bytes. */
const BYTES_MAX = 4 * 1024 * 1024;

export async function listKeys(exchange: Exchange, target: Target, calls: Calls): Promise<void> {
  target.allowOnly('list', 'limit', 'after', 'keys', 'delimiter', 'rev');
  const listing = new Listing(target, calls);
  await listing.read();
  const { revision, entries, last } = listing;
  const head = JSON.stringify({ revision, ...(last !== undefined && { next: encoded(last) }) }).slice(0, -1);
  const body = Buffer.concat([Buffer.from(`${head},"entries":[\n`), ...entries, Buffer.from('\n]}\n')]);
  reply(exchange, { status: 200, type: JSON_TYPE, body });
}

class Listing {
  /** The JSON of each entry, outside the heap. */
  readonly entries: Buffer[] = [];
  revision = 0;
  /** The key or prefix of the last entry, set only if more entries follow. */
  last: Buffer | undefined;
  readonly #target: Target;
  readonly #calls: Calls;
  readonly #limit: number;
  readonly #hasValues: boolean;
  readonly #delimiter: Buffer | undefined;
  readonly #end: Buffer;
  #bytes = 0;
  #isBegun = false;
  /** The key at which the next range request starts, or undefined if no key can follow the last entry. */
  #from: Buffer | undefined;

  constructor(target: Target, calls: Calls) {
    this.#target = target;
    this.#calls = calls;
    this.#limit = target.integer('limit', 1, LIMIT_MAX) ?? LIMIT;
    this.#hasValues = target.word('keys', ['only']) === undefined;
    this.#delimiter = target.bytes('delimiter');
    if (this.#delimiter?.length === 0) throw new BadRequest('delimiter: must not be empty');
    this.revision = target.integer('rev', 1, Number.MAX_SAFE_INTEGER) ?? 0;
    this.#end = endOfPrefix(target.name);
    const after = target.bytes('after');
    if (after !== undefined && !startsWith(after, target.name))
      throw new BadRequest('after: must begin with the prefix, as every key of the list does');
    this.#from = after === undefined ? target.name : this.#behind(after);
  }

  async read(): Promise<void> {
    let last: Buffer | undefined;
    const hasFolders = this.#delimiter !== undefined;
    const wanted = {
      rangeEnd: this.#end,
      limit: BigInt(hasFolders ? PAGE : this.#limit),
      keysOnly: hasFolders || !this.#hasValues,
    };
    while (this.#from !== undefined) {
      const { kvs, more } = await this.#range(wanted, this.#from);
      for (let at = 0; at < kvs.length;) {
        if (this.#isFull) {
          this.last = last;
          return;
        }
        const kv = kvs[at] as KeyValue;
        const folder = this.#folderOf(kv.key);
        if (folder === undefined) {
          await this.#addKey(kv, hasFolders);
          last = kv.key;
          at += 1;
        } else {
          const next = kvs.findIndex((other, place) => place > at && !startsWith(other.key, folder));
          const count = next < 0 && more ? await this.#count(folder) : (next < 0 ? kvs.length : next) - at;
          this.#add({ ...textOrBase64Field('folder', folder), count });
          last = folder;
          at = next < 0 ? kvs.length : next;
        }
      }
      if (!more || last === undefined) return;
      // After a folder, the further keys may all belong to that folder, so only the next read shows whether entries follow.
      if (this.#isFull && !hasFolders) {
        this.last = last;
        return;
      }
      this.#from = this.#behind(last);
    }
  }

  get #isFull(): boolean {
    return this.entries.length === this.#limit || this.#bytes >= BYTES_MAX;
  }

  /** Adds a key's list entry. A listing with a delimiter scans without values, so the value is fetched here. */
  async #addKey(kv: KeyValue, isWithoutValue: boolean): Promise<void> {
    const whole = this.#hasValues && isWithoutValue ? ((await this.#range({}, kv.key)).kvs[0] ?? kv) : kv;
    this.#bytes += whole.value.length;
    this.#add(keyJson(whole, this.#hasValues));
  }

  #add(entry: object): void {
    const json = jsonBytes(entry);
    this.entries.push(this.entries.length === 0 ? json : Buffer.concat([Buffer.from(',\n'), json]));
  }

  async #count(folder: Buffer): Promise<number> {
    return Number((await this.#range({ rangeEnd: endOfPrefix(folder), countOnly: true }, folder)).count);
  }

  /** Reads a range. All reads of one listing use the revision of the first. */
  async #range(wanted: Partial<RangeRequest>, from: Buffer): Promise<RangeResponse> {
    const key = from.length === 0 ? Buffer.of(0) : from;
    // After the first read, this member is known to have applied `this.revision`, so later reads can be serializable.
    const at = { revision: BigInt(this.revision), serializable: this.#isBegun };
    const request = RangeRequest.create({ ...wanted, ...at, key });
    const valueBytesMax = request.keysOnly ? undefined : BYTES_MAX;
    const answer = await this.#calls.unary(KVDefinition, KVDefinition.methods.range, request, undefined, valueBytesMax);
    if (this.revision === 0) this.revision = Number(answer.header?.revision ?? 0n);
    this.#isBegun = true;
    return answer;
  }

  #folderOf(key: Buffer): Buffer | undefined {
    if (this.#delimiter === undefined) return undefined;
    const at = key.indexOf(this.#delimiter, this.#target.name.length);
    return at < 0 ? undefined : key.subarray(0, at + this.#delimiter.length);
  }

  /** Returns the smallest key after an entry. For a `folder` entry, that is after all keys with its prefix. */
  #behind(entry: Buffer): Buffer | undefined {
    if (this.#folderOf(entry)?.equals(entry) !== true) return Buffer.concat([entry, Buffer.of(0)]);
    const end = endOfPrefix(entry);
    return end.equals(BOUNDLESS) ? undefined : end;
  }
}

function startsWith(key: Buffer, prefix: Buffer): boolean {
  return key.subarray(0, prefix.length).equals(prefix);
}

/** Percent-encodes a key for use as the `after` parameter. */
function encoded(bytes: Buffer): string {
  return bytes.toString('latin1').replace(/[^\w.~/-]/g, (byte) => `%${Buffer.from(byte, 'latin1').toString('hex')}`);
}
