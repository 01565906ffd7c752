/** Reads keys with plain Range RPCs through the admin client. */
import type { Admin } from '../../client/index.ts';
import { KVDefinition, type RangeRequest, type RangeResponse } from '../../proto/gen/etcd/kv.ts';
import type { KeyValue as WireKeyValue } from '../../proto/gen/etcd/mvcc.ts';
import { formatId } from '../../common/format.ts';
import { jsonBytes } from '../output/text.ts';
import { inNamespace, keyAfter, type WireRange } from './ranges.ts';

/** A key-value pair with the same JSON form as the SDK's `KeyValue`. */
export class Entry {
  readonly key: Buffer;
  readonly value: Buffer;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  readonly lease: string | undefined;

  constructor({ key, value, createRevision, modRevision, version, lease }: WireKeyValue) {
    this.key = key;
    this.value = value;
    this.createRevision = Number(createRevision);
    this.modRevision = Number(modRevision);
    this.version = Number(version);
    this.lease = lease === 0n ? undefined : formatId(lease);
  }

  toJSON(): object {
    const { key, value, createRevision, modRevision, version, lease } = this;
    return { key: jsonBytes(key), value: jsonBytes(value), createRevision, modRevision, version, lease };
  }
}

export type ReadOptions = Partial<
  Pick<RangeRequest, 'revision' | 'sortOrder' | 'sortTarget' | 'serializable' | 'keysOnly' | 'countOnly'>
> & {
  /** Maximum number of keys. 0 means no limit. */
  readonly limit?: number;
  /** Keys per Range call, for ranges with large values. Default: 1,000. */
  readonly pageKeys?: number;
  /** Prefix that is added to the range and removed from the returned keys. */
  readonly namespace?: string;
};

export interface Found {
  readonly entries: readonly Entry[];
  readonly more: boolean;
  readonly count: number;
  readonly revision: number;
  /** The address of the member that responded. */
  readonly member: string;
}

/** Keys per Range call. It keeps responses small unless the values are large. */
const PAGE = 1_000;

/** Reads a range of any size, in pages that all use the same revision. */
export async function readRange(admin: Admin, keys: WireRange, options: ReadOptions = {}): Promise<Found> {
  const { limit = 0, sortOrder, sortTarget, countOnly = false, namespace = '', revision: wanted = 0n } = options;
  const range = inNamespace(namespace, keys);
  // Paging works only when the results are in key order.
  const isPaged = sortOrder === undefined && sortTarget === undefined && !countOnly && range.rangeEnd.length > 0;
  const entries: Entry[] = [];
  let first: { readonly response: RangeResponse; readonly endpoint: string } | undefined;
  let { key } = range;
  for (;;) {
    const left = limit === 0 ? Infinity : limit - entries.length;
    const pageLimit = isPaged ? Math.min(options.pageKeys ?? PAGE, left) : limit;
    // Read every page at the requested revision, or else at the current one that the first response reported.
    const revision = wanted > 0n ? wanted : (first?.response.header?.revision ?? 0n);
    const page = { ...options, ...range, key, revision, limit: BigInt(pageLimit) };
    const answer = await admin.rpc.read(KVDefinition, 'range', page);
    first ??= answer;
    const { kvs, more } = answer.response;
    for (const kv of kvs) entries.push(new Entry({ ...kv, key: kv.key.subarray(Buffer.byteLength(namespace)) }));
    const last = kvs.at(-1);
    if (!isPaged || !more || last === undefined || entries.length === limit) {
      const { response, endpoint: member } = first;
      const { count, header } = response;
      return { entries, more, count: Number(count), revision: Number(header?.revision ?? 0n), member };
    }
    key = keyAfter(last.key);
  }
}
