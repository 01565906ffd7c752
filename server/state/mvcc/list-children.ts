/** Lists keys as a directory. It skips the keys of a subdirectory, and counts them in the index. */
import type { ByteString } from '../../lib/bytes.ts';
import type { KeyRights } from '../auth/key-rights.ts';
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

type Span = NonNullable<ReturnType<KeyRights['firstReadable']>>;

/** Yields the spans of [from, to) that `rights` allow to read. */
function* readableSpans(rights: KeyRights, from: ByteString, to: ByteString | undefined): Generator<Span> {
  let span = rights.firstReadable(from, to);
  while (span !== undefined) {
    yield span;
    span = span.to === undefined ? undefined : rights.firstReadable(span.to, to);
  }
}

/** Lists and counts only the keys that `rights` allow to read. */
export function listChildren({ liveKeys }: Store, query: ChildrenQuery, rights: KeyRights): Children {
  const { prefix, dirBytes, fromKey, limit } = query;
  const children: Children['children'][number][] = [];
  const end = exclusiveEnd(prefixKeyRange(prefix));
  let bytes = 0;
  for (let from: ByteString | undefined = fromKey > prefix ? fromKey : prefix; from !== undefined;) {
    const span: Span | undefined = rights.firstReadable(from, end);
    if (span === undefined) break;
    const key: ByteString | undefined = liveKeys.scan(span.from, span.to, 0, () => true);
    if (key === undefined) {
      from = span.to;
      continue;
    }
    // A slash at the start of a name, as in `/a`, is part of the name. No child is wider than the authorized prefix.
    const slash: number = key.indexOf('/', Math.max(dirBytes + 1, prefix.length - 1));
    const path: ByteString = slash === -1 ? key : key.slice(0, slash + 1);
    if (children.length >= limit || bytes >= PAGE_BYTES) return { children, next: path };
    from = slash === -1 ? `${key}\0` : exclusiveEnd(prefixKeyRange(path));
    let keys = 0;
    if (slash !== -1) for (const part of readableSpans(rights, key, from)) keys += liveKeys.count(part.from, part.to);
    children.push({ path, keys });
    bytes += path.length;
  }
  return { children, next: undefined };
}
