import { describe, expect, it } from 'vitest';
import type { Event, KeyValue } from '../../../server/state/model/result.ts';
import { checkWatch } from './watches/checker.ts';
import { mutations } from './watches/mutations.ts';
import { StoreHistory } from './watches/store-history.ts';
import type { WatchParams, RecordedBatch, RecordedEvent } from './watches/watched.ts';

function put(key: string, main: number, prevKv?: KeyValue, sub = 0): Event {
  const [createRevision, version] = prevKv === undefined ? [main, 1] : [prevKv.createRevision, prevKv.version + 1];
  const kv = { key, value: `${key}${main}`, createRevision, modRevision: main, version, lease: 0n };
  return { type: 'put', kv, revision: { main, sub }, prevKv };
}

const a2 = put('a', 2);
const b3 = put('b', 3);
const a4 = put('a', 4, a2.kv);
const b4 = put('b', 4, b3.kv, 1);
const c5 = put('c', 5);
const a6 = put('a', 6, a4.kv);
const b7 = put('b', 7, b4.kv);
const history = new StoreHistory([a2, b3, a4, b4, c5, a6, b7]);

const received = ({ type, kv, prevKv }: Event): RecordedEvent => ({ type, kv, prevKv });
const events = (...list: readonly Event[]): RecordedBatch => ({
  kind: 'events',
  revision: list.at(-1)?.revision.main ?? 0,
  events: list.map(received),
  compactedRevision: -1,
});
const marker = (kind: 'synced' | 'resync', revision: number, compactedRevision = -1): RecordedBatch => ({
  kind,
  revision,
  compactedRevision,
});
const state = (revision: number, ...entries: readonly Event[]): RecordedBatch => ({
  kind: 'initial',
  revision,
  entries: entries.map(({ kv }) => kv),
  compactedRevision: -1,
});

const all = { name: 'w', key: 'a', rangeEnd: 'z', prevKv: true };
const fromTheFirst: WatchParams = { ...all, from: 1, initial: false };
const live: WatchParams = { ...all, from: 0, initial: false };
const withState: WatchParams = { ...all, from: 0, initial: true };

const whole = [events(a2), events(b3, a4, b4), events(c5), events(a6), events(b7)];
const torn = [
  state(3, a2),
  state(3, b3),
  marker('synced', 3),
  events(a4, b4),
  marker('resync', 6, 6),
  state(6, a6, b4, c5),
  marker('synced', 6, 6),
  events(b7),
];
/** A watch whose first two batches precede a compaction, so they are allowed to be missing. */
const compacted = [events(a2), events(b3, a4, b4), marker('resync', 6, 6), events(a6, b7)];

const checkHistory = (params: WatchParams, list: readonly RecordedBatch[]): readonly string[] =>
  checkWatch(history, { params, received: list }, 7);

describe('the test checker for watch guarantees, given a correct history', () => {
  it.each([
    ['from the first revision', fromTheFirst, whole],
    ['from the current revision', live, [marker('synced', 4), events(c5, a6), events(b7)]],
    ['with a snapshot before and after a compaction', withState, torn],
    ['across a compaction', fromTheFirst, compacted],
    [
      'whose snapshot is interrupted by a compaction',
      withState,
      [state(3, a2), marker('resync', 3, 4), state(6, a6, b4, c5), marker('synced', 6, 4), events(b7)],
    ],
  ] as const)('reports no violation for a watch %s', (_, params, list) => {
    expect(checkHistory(params, list)).toEqual([]);
  });
});

describe('the test checker for watch guarantees, given a corrupted history', () => {
  it.each(Object.keys(mutations))('detects the injected fault: %s', (name) => {
    const records = [
      [fromTheFirst, whole],
      [withState, torn],
      [fromTheFirst, compacted],
    ] as const;
    const corrupted = records.flatMap(([params, list]) => {
      const bad = mutations[name]?.(list);
      return bad === undefined ? [] : [checkHistory(params, bad)];
    });
    expect(corrupted.length).toBeGreaterThan(0);
    for (const violations of corrupted) expect(violations).not.toEqual([]);
  });

  it.each([
    ['an unnecessary resync', fromTheFirst, [...whole.slice(0, 3), marker('resync', 4, 4), ...whole.slice(3)]],
    ['an event before the synced batch', live, [events(c5), events(a6), events(b7)]],
    ['a snapshot that was not requested', live, [state(4, a4, b4), marker('synced', 4), events(c5, a6, b7)]],
    ['a snapshot without a synced batch', withState, [state(7, a6, b7, c5)]],
  ] as const)('reports a violation for %s', (_, params, list) => {
    expect(checkHistory(params, list)).not.toEqual([]);
  });
});
