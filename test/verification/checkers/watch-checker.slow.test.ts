/** Tests the watch checker on small records with one defect each. It must name the violated property. */
import { describe, expect, it } from 'vitest';
import type { Event, KeyValue } from '../../../server/state/model/result.ts';
import type { WatchSpec } from '../../../server/watch/watch-output.ts';
import { spec } from '../../server/watch/hub-kit.ts';
import { checkWatches } from './watch-checker.ts';
import type { WatchRecord, RecordedResponse } from './watch-record.ts';

function put(key: string, main: number, prev?: KeyValue, sub = 0): Event {
  const [createRevision, version] = prev === undefined ? [main, 1] : [prev.createRevision, prev.version + 1];
  const kv = { key, value: `${key}${main}`, createRevision, modRevision: main, version, lease: 0n };
  return { type: 'put', kv, revision: { main, sub }, prevKv: prev };
}

function del(key: string, main: number, prev: KeyValue, sub = 0): Event {
  const kv = { key, value: '', createRevision: 0, modRevision: main, version: 0, lease: 0n };
  return { type: 'delete', kv, revision: { main, sub }, prevKv: prev };
}

const a2 = put('a', 2);
const b3 = put('b', 3);
const a4 = put('a', 4, a2.kv);
/** These events belong to one transaction. */
const a5 = del('a', 5, a4.kv, 0);
const b5 = put('b', 5, b3.kv, 1);
const a6 = put('a', 6);
const events = [a2, b3, a4, a5, b5, a6];

const everything: WatchSpec = spec('a', { rangeEnd: 'z', startRevision: 2, prevKv: true });
const created: RecordedResponse = { kind: 'created', revision: 1 };
const batch = (...list: readonly Event[]): RecordedResponse => ({
  kind: 'events',
  revision: list.at(-1)?.revision.main ?? 0,
  events: list,
});
const progress = (revision: number): RecordedResponse => ({ kind: 'progress', revision });

type Rest = { readonly spec?: WatchSpec; readonly demandedUpTo?: number | undefined };

function found(responses: readonly RecordedResponse[], rest: Rest = {}, compactedRevision = -1): string[] {
  const { spec: asked = everything, demandedUpTo } = { demandedUpTo: 6, ...rest };
  const record: WatchRecord = {
    name: 'w',
    spec: asked,
    responses,
    ...(demandedUpTo === undefined ? {} : { demandedUpTo }),
  };
  const properties = checkWatches({ events, compactedRevision }, [record]).map(({ property }) => property);
  return [...new Set(properties)].sort();
}

const good = [created, batch(a2), batch(b3, a4), progress(4), batch(a5, b5), batch(a6)];

describe('the watch checker accepts', () => {
  it.each([
    ['a correct stream of live events', good, {}],
    ['all events in one response', [created, batch(...events)], {}],
    ['only deletes under the NOPUT filter', [created, batch(a5)], { spec: { ...everything, noPut: true } }],
    [
      'only puts under the NODELETE filter',
      [created, batch(a2, b3, a4), batch(b5, a6)],
      { spec: { ...everything, noDelete: true } },
    ],
    ['a watch of one key', [created, batch(b3), batch(b5)], { spec: spec('b', { startRevision: 1, prevKv: true }) }],
    ['a watch of an open-ended range', [created, batch(b3, b5)], { spec: { ...everything, key: 'b', rangeEnd: '\0' } }],
    [
      'a watch without a start revision',
      [{ kind: 'created', revision: 4 }, batch(a5, b5), batch(a6)],
      { spec: { ...everything, startRevision: 0 } },
    ],
    [
      'a watch from a future revision',
      [{ kind: 'created', revision: 1 }, batch(a6)],
      { spec: { ...everything, startRevision: 6 } },
    ],
    ['a watch that is canceled early', [created, batch(a2), { kind: 'canceled', compactRevision: 0 }], {}],
    ['a watch that has not caught up yet', [created, batch(a2)], { demandedUpTo: undefined }],
  ] as const)('a valid watch history: %s', (_, responses, rest) => {
    expect(found(responses, rest)).toEqual([]);
  });

  it('fragmented responses if the watcher requested them', () => {
    const part: RecordedResponse = { kind: 'events', revision: 5, events: [a5], isFragment: true };
    const responses = [created, batch(a2, b3, a4), part, batch(b5), batch(a6)];
    expect(found(responses, { spec: { ...everything, fragment: true } })).toEqual([]);
  });

  it('an event without prevKv if the previous revision was compacted', () => {
    expect(found([created, batch(a2, b3), batch({ ...a4, prevKv: undefined })], { demandedUpTo: 4 }, 4)).toEqual([]);
  });

  it('a watch that a compaction cancels', () => {
    expect(found([created, batch(a2), { kind: 'canceled', compactRevision: 5 }], {}, 5)).toEqual([]);
  });
});

describe('the watch checker detects', () => {
  it.each([
    ['swapped events', 'ordered', [created, batch(a2), batch(a4), batch(b3), batch(a5, b5), batch(a6)]],
    ['swapped events within a transaction', 'ordered', [created, batch(a2, b3, a4), batch(b5, a5), batch(a6)]],
    ['a duplicate event', 'unique', [created, batch(a2), batch(a2, b3, a4), batch(a5, b5), batch(a6)]],
    ['a missing event', 'reliable', [created, batch(a2), batch(a4), batch(a5, b5), batch(a6)]],
    ['a missing last event', 'reliable', [created, batch(a2), batch(b3, a4), batch(a5, b5)]],
    ['a wrong value', 'reliable', [created, batch({ ...a2, kv: { ...a2.kv, value: 'x' } }), batch(b3, a4, a5, b5, a6)]],
    ['a wrong delete cause', 'reliable', [created, batch(a2, b3, a4, { ...a5, cause: 'leaseExpired' }, b5, a6)]],
    ['a revision split across two responses', 'atomic', [created, batch(a2, b3, a4), batch(a5), batch(b5), batch(a6)]],
    ['a partially delivered revision', 'atomic', [created, batch(a2, b3, a4), batch(a5), batch(a6)]],
    ['a missing first event', 'resumable', [created, batch(b3, a4), batch(a5, b5), batch(a6)]],
    [
      'a progress notification ahead of its events',
      'bookmarkable',
      [created, batch(a2), progress(4), batch(b3, a4), batch(a5, b5, a6)],
    ],
    [
      'a progress revision that decreases',
      'bookmarkable',
      [created, batch(a2, b3, a4), progress(4), progress(3), batch(a5, b5, a6)],
    ],
    [
      'a header revision ahead of its events',
      'bookmarkable',
      [created, { kind: 'events', revision: 6, events: [a2] }, batch(b3, a4, a5, b5, a6)],
    ],
    ['an outdated prevKv', 'prevKv', [created, batch(a2, b3, a4), batch({ ...a5, prevKv: a2.kv }, b5), batch(a6)]],
    ['a prevKv for a new key', 'prevKv', [created, batch({ ...a2, prevKv: b3.kv }, b3, a4), batch(a5, b5), batch(a6)]],
    ['a missing prevKv', 'prevKv', [created, batch(a2, b3, { ...a4, prevKv: undefined }), batch(a5, b5), batch(a6)]],
    [
      'an update that is reported as a creation',
      'isCreate',
      [
        created,
        batch(a2, b3, { ...a4, kv: { ...a4.kv, createRevision: 4 }, prevKv: undefined }),
        batch(a5, b5),
        batch(a6),
      ],
    ],
    ['events before the created response', 'protocol', [batch(a2), created, batch(b3, a4, a5, b5, a6)]],
    ['a second created response', 'protocol', [created, batch(a2), created, batch(b3, a4, a5, b5, a6)]],
    [
      'an empty batch',
      'protocol',
      [...good.slice(0, 3), { kind: 'events', revision: 4, events: [] }, ...good.slice(3)],
    ],
    ['a response after the cancellation', 'protocol', [...good, { kind: 'canceled', compactRevision: 0 }, progress(6)]],
    [
      'a cancellation for a compaction that never happened',
      'protocol',
      [created, batch(a2), { kind: 'canceled', compactRevision: 5 }],
    ],
  ] as const)('a violation of the watch guarantees: %s', (_, property, responses) => {
    expect(found(responses)).toContain(property);
  });

  it('events outside the key range, or of a filtered type', () => {
    expect(found(good, { spec: { ...everything, rangeEnd: 'b' } })).toContain('filtered');
    expect(found(good, { spec: { ...everything, noDelete: true } })).toContain('filtered');
  });

  it('events before the start revision', () => {
    expect(found(good, { spec: { ...everything, startRevision: 5 } })).toContain('resumable');
    expect(
      found([{ kind: 'created', revision: 4 }, batch(a4), batch(a5, b5, a6)], {
        spec: { ...everything, startRevision: 0 },
      }),
    ).toContain('resumable');
  });

  it('a progress notification sent before the store has reached the start revision of the watch', () => {
    expect(found([created, progress(4), batch(a6)], { spec: { ...everything, startRevision: 6 } })).toEqual([
      'bookmarkable',
    ]);
  });

  it('that a watch starting exactly at the compacted revision missed the delete event of that revision', () => {
    const deletes = { ...everything, noPut: true, startRevision: 5 };
    expect(found([{ kind: 'created', revision: 4 }], { spec: deletes }, 5)).toEqual(['reliable']);
    expect(
      found(
        [
          { kind: 'created', revision: 4 },
          { kind: 'canceled', compactRevision: 5 },
        ],
        { spec: deletes },
        5,
      ),
    ).toEqual(['reliable']);
  });

  it('an unrequested fragment, and a missing last fragment', () => {
    const part: RecordedResponse = { kind: 'events', revision: 5, events: [a5], isFragment: true };
    expect(found([created, batch(a2, b3, a4), part, batch(b5), batch(a6)])).toContain('atomic');
    const unfinished = { spec: { ...everything, fragment: true }, demandedUpTo: 4 };
    expect(found([created, batch(a2, b3, a4), part], unfinished)).toContain('atomic');
  });
});
