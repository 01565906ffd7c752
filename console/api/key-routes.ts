/** The addresses of the screens of keys. */
import { oneLine, tryDecodeUtf8 } from '../../ctl/inspect/index.ts';
import type { Route, Text } from '../protocol.ts';
import { code } from './blocks.ts';
import { bytesOfId, encodeName, PARAM_LENGTH_MAX, type Request } from './request.ts';
import { formatSearch } from './search.ts';

export type KeysView = 'names' | 'size';

const PARENTS_MAX = 8;
/** A key of this length fits into a parameter, even if each byte is escaped. */
const LINKED_BYTES_MAX = 2_000;

/**
 * Returns the route of the keys with a prefix. The parameter `search` is the text of the search field, so it has no
 * escapes. A prefix that cannot be typed there is in `prefix` instead.
 */
export function prefixRoute(prefix: Buffer, view: KeysView = 'names'): Route {
  const text = tryDecodeUtf8(prefix);
  const where =
    text !== undefined && oneLine(text) === text ? { search: formatSearch(text) } : { prefix: encodeName(prefix) };
  return { screen: 'keys', ...(prefix.length > 0 && where), ...(view === 'size' && { view }) };
}

export function prefixOf(request: Request): Buffer {
  return request.text('search') === '' ? bytesOfId(request.text('prefix')) : Buffer.from(request.text('search'));
}

export function keyRoute(key: Buffer, tab?: 'history'): Route {
  return { screen: 'key', key: encodeName(key), ...(tab !== undefined && { tab }) };
}

/** Shows a full key as a link. A key that is too long for a parameter links to the list of the keys that start like it. */
export function keyLink(key: Buffer): Text {
  const fits = 'key'.length + encodeName(key).length <= PARAM_LENGTH_MAX;
  return code(key, fits ? keyRoute(key) : prefixRoute(key.subarray(0, LINKED_BYTES_MAX)));
}

/** Returns links to the folders that contain `key`. */
export function parentsOf(key: Buffer, view: KeysView = 'names'): readonly Text[] {
  const parents: Text[] = [{ text: 'Keys', to: prefixRoute(Buffer.alloc(0), view) }];
  for (
    let start = 0, slash = key.indexOf('/', 1);
    slash !== -1 && parents.length < PARENTS_MAX;
    slash = key.indexOf('/', start + 1)
  ) {
    parents.push(code(key.subarray(start, slash + 1), prefixRoute(key.subarray(0, slash + 1), view)));
    start = slash + 1;
  }
  return parents;
}
