import { expect, it } from 'vitest';
import { KeyHistory } from '../../../../server/state/mvcc/key-history.js';
import { Store } from '../../../../server/state/mvcc/store.js';
import { unreadValuesOf } from '../../../../server/state/mvcc/unread-values.js';
import { del, kv } from '../commands.js';

it('returns a limited number of unread values, and the next ones after those were read', () => {
  const store = new Store();
  const whole = ['a', 'b', 'c'].map((key) => kv(key, 'v', 1, 1, 1));
  for (const { value, ...rest } of whole) {
    store.keys.set(rest.key, new KeyHistory({ ...rest, valueBytes: value.length, sub: 0 }, 0));
  }
  const unreadKeys = (): readonly string[] =>
    unreadValuesOf(store, del('a', 'z', { prevKv: true }), () => false, undefined, 2).map(({ key }) => key);
  expect(unreadKeys()).toEqual(['a', 'b']);
  for (const one of whole.slice(0, 2)) store.keepValue({ revision: { main: 1, sub: 0 }, tombstone: false, kv: one });
  expect(unreadKeys()).toEqual(['c']);
});
