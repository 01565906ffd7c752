/** Lists keys as a directory. It skips the keys of a subdirectory, and counts them in the index. */
import type { ByteString } from '../../lib/bytes.ts';
import { exclusiveEnd, prefixKeyRange } from '../model/key-range.ts';
import type { Store } from './store.ts';

export interface ChildrenQuery {
  readonly prefix: ByteString;
  /** The length of the directory's own prefix. */
  readonly dirBytes: number;
  readonly fromKey: ByteString;
  readonly limit: number;
}

export interface Children {
  /** `keys` is 0 for a key, and otherwise the number of keys in the subdirectory. */
  readonly children: readonly { readonly path: ByteString; readonly keys: number }[];
  /** The path of the first child that did not fit. */
  readonly next: ByteString | undefined;
}

const PAGE_BYTES = 1024 * 1024;

export function listChildren({ liveKeys }: Store, { prefix, dirBytes, fromKey, limit }: ChildrenQuery): Children {
  const children: Children['children'][number][] = [];
  const end = exclusiveEnd(prefixKeyRange(prefix));
  let bytes = 0;
  for (let from: ByteString | undefined = fromKey > prefix ? fromKey : prefix; from !== undefined;) {
    const key: ByteString | undefined = liveKeys.scan(from, end, 0, () => true);
    if (key === undefined) break;
    // A slash at the start of a name, as in `/a`, is part of the name. No child is wider than the authorized prefix.
    const slash: number = key.indexOf('/', Math.max(dirBytes + 1, prefix.length - 1));
    const path: ByteString = slash === -1 ? key : key.slice(0, slash + 1);
    if (children.length >= limit || bytes >= PAGE_BYTES) return { children, next: path };
    from = slash === -1 ? `${key}\0` : exclusiveEnd(prefixKeyRange(path));
    children.push({ path, keys: slash === -1 ? 0 : liveKeys.count(key, from) });
    bytes += path.length;
  }
  return { children, next: undefined };
}
