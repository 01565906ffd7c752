import { describe, expect, it } from 'vitest';
import { WatchHub } from '../../../server/watch/watch-hub.ts';
import { HeapAccount } from '../../../server/lib/heap-account.ts';
import type { WatchOutput } from '../../../server/watch/watch-output.ts';
import type { WatchStream } from '../../../server/watch/watch-stream.ts';
import { compact, del, put, txn } from '../state/commands.ts';
import { HubFixture, silentReader, spec } from './hub-kit.ts';

function read(stream: WatchStream): WatchOutput[] {
  const outputs: WatchOutput[] = [];
  for (let output = stream.take(); output !== undefined; output = stream.take()) outputs.push(output);
  return outputs;
}

/** Summarizes each output as its kind, watch ID, revision and event revisions. */
function brief(outputs: readonly WatchOutput[]): string[] {
  return outputs.map((output) => {
    if (output.kind === 'refused') return `refused ${output.reason}`;
    const events = output.kind === 'events' ? output.events.map(({ revision }) => revision.main).join() : '';
    return `${output.kind} ${output.watchId} @${output.revision} ${events}`.trim();
  });
}

function catchUp(fixture: HubFixture): void {
  while (fixture.feedOnce(1000));
}

describe('a watch without a start revision', () => {
  it('receives exactly the events after the revision in its created response', () => {
    const fixture = new HubFixture();
    fixture.apply(put('a', '1'));
    const stream = fixture.open();
    stream.create(spec('a'));
    fixture.apply(put('a', '2'));
    fixture.apply(put('b', '2'));
    const first = brief(read(stream));
    fixture.apply(put('a', '3'));
    expect([first, brief(read(stream))]).toEqual([['created 0 @2', 'events 0 @3 3'], ['events 0 @5 5']]);
  });

  it('shares event objects with other watchers instead of copying them', () => {
    const fixture = new HubFixture();
    const streams = [fixture.open(), fixture.open()];
    for (const stream of streams)
      for (let count = 0; count < 3; count += 1) stream.create(spec('a', { rangeEnd: '\0' }));
    fixture.apply(put('a', '1'));
    fixture.apply(put('b', '1'));
    const received = streams.flatMap(read).flatMap((output) => (output.kind === 'events' ? [output.events] : []));
    expect([received.length, new Set(received).size, new Set(received.flat()).size]).toEqual([6, 1, 2]);
  });
});

describe('queued watch responses', () => {
  it('are merged per watcher and carry the revision of the last event', () => {
    const fixture = new HubFixture();
    const stream = fixture.open();
    for (const end of ['\0', '', '\0']) stream.create(spec('a', { rangeEnd: end }));
    read(stream);
    for (const command of [put('a', '1'), put('b', '1'), txn([put('c', '1'), put('a', '2')]), put('c', '2')]) {
      fixture.apply(command);
    }
    expect(brief(read(stream))).toEqual(['events 1 @4 2,4', 'events 0 @5 2,3,4,4,5', 'events 2 @5 2,3,4,4,5']);
    fixture.apply(put('a', '3'));
    expect(brief(read(stream))).toEqual(['events 1 @6 6', 'events 0 @6 6', 'events 2 @6 6']);
  });

  it('are not merged across progress or created responses', () => {
    const fixture = new HubFixture();
    const stream = fixture.open();
    stream.create(spec('a'));
    fixture.apply(put('a', '1'));
    stream.requestProgress();
    fixture.apply(put('a', '2'));
    fixture.apply(put('a', '3'));
    stream.create(spec('b'));
    fixture.apply(put('a', '4'));
    expect(brief(read(stream))).toEqual([
      'created 0 @1',
      'events 0 @2 2',
      'progress -1 @2',
      'events 0 @4 3,4',
      'created 1 @4',
      'events 0 @5 5',
    ]);
  });

  it('are merged only up to the event and byte limits', () => {
    const revisions = (fixture: HubFixture, value: string): string[] => {
      const stream = fixture.open();
      stream.create(spec('a'));
      for (let count = 0; count < 7; count += 1) fixture.apply(put('a', value));
      return brief(read(stream)).slice(1);
    };
    expect(revisions(new HubFixture({ mergedEventsMax: 3 }), '')).toEqual([
      'events 0 @4 2,3,4',
      'events 0 @7 5,6,7',
      'events 0 @8 8',
    ]);
    expect(revisions(new HubFixture({ mergedBytesMax: 500 }), 'x'.repeat(100))).toEqual([
      'events 0 @3 2,3',
      'events 0 @5 4,5',
      'events 0 @7 6,7',
      'events 0 @8 8',
    ]);
  });

  it('count toward the queued bytes until they are read', () => {
    const fixture = new HubFixture();
    const stream = fixture.open();
    for (const prevKv of [false, true]) stream.create(spec('a', { prevKv }));
    read(stream);
    for (let count = 0; count < 3; count += 1) fixture.apply(put('a', 'x'.repeat(1_000)));
    expect(stream.queued).toEqual({ outputs: 2, bytes: 2 * 64 + 6 * (96 + 1_001) + 2 * 1_001 });
    read(stream);
    expect(stream.queued).toEqual({ outputs: 0, bytes: 0 });
  });
});

describe('a watch from a future revision', () => {
  it('is silent until that revision, then receives every event, even those that arrived in a Raft snapshot', () => {
    const fixture = new HubFixture();
    const stream = fixture.open();
    stream.create(spec('a', { startRevision: 4, progressNotify: true }));
    fixture.apply(put('a', '2'));
    stream.requestProgress();
    stream.notifyProgress();
    fixture.apply(put('a', '3'));
    expect(brief(read(stream))).toEqual(['created 0 @1']);
    fixture.applyUnseen(put('a', '4'));
    fixture.applyUnseen(put('a', '5'));
    fixture.hub.reload(5);
    expect(brief(read(stream))).toEqual([]);
    catchUp(fixture);
    stream.requestProgress();
    expect(brief(read(stream))).toEqual(['events 0 @5 4,5', 'progress -1 @5']);
  });
});

describe('a watch from a past revision', () => {
  it('receives past events before new ones, in batches whose header has the last revision delivered', () => {
    const fixture = new HubFixture({ recentRevisionsMax: 1, sliceRevisionsMax: 2 });
    for (let count = 0; count < 5; count += 1) fixture.apply(put('a', 'x'));
    const stream = fixture.open();
    stream.create(spec('a', { startRevision: 2 }));
    stream.requestProgress();
    fixture.feedOnce(2);
    const first = brief(read(stream));
    fixture.apply(put('a', 'y'));
    catchUp(fixture);
    stream.requestProgress();
    expect([first, brief(read(stream))]).toEqual([
      ['created 0 @1', 'events 0 @3 2,3'],
      ['events 0 @7 4,5,6,7', 'progress -1 @7'],
    ]);
  });

  it('is canceled if it starts before the compacted revision, but not exactly at it', () => {
    const fixture = new HubFixture();
    for (const command of [put('a', '1'), put('a', '2'), del('a'), put('b', '1')]) fixture.apply(command);
    fixture.apply(compact(4));
    const stream = fixture.open();
    stream.create(spec('a', { startRevision: 3 }));
    stream.create(spec('a', { startRevision: 4 }));
    catchUp(fixture);
    const outputs = read(stream);
    expect(brief(outputs)).toEqual(['created 0 @2', 'created 1 @3', 'canceled 0 @0', 'events 1 @4 4']);
    expect(outputs.find(({ kind }) => kind === 'canceled')).toMatchObject({ compactRevision: 4 });
  });

  it('catches up on a short backlog without waiting for another watcher with a long backlog', () => {
    const fixture = new HubFixture({ recentRevisionsMax: 1 });
    for (let count = 0; count < 100; count += 1) fixture.apply(put('a', 'x'));
    const [far, near] = [fixture.open(), fixture.open()];
    far.create(spec('a', { startRevision: 2 }));
    near.create(spec('a', { startRevision: 99 }));
    for (let slices = 0; slices < 4; slices += 1) fixture.feedOnce(3);
    expect(brief(read(near))).toEqual(['created 0 @98', 'events 0 @101 99,100,101']);
  });
});

describe('the watch events of a Txn', () => {
  it("arrive in one response, with the watcher's filters applied", () => {
    const fixture = new HubFixture();
    fixture.apply(put('a', '1'));
    const stream = fixture.open();
    stream.create(spec('a', { rangeEnd: '\0' }));
    stream.create(spec('a', { rangeEnd: '\0', noDelete: true }));
    stream.create(spec('a', { rangeEnd: '\0', noDelete: true, noPut: true }));
    fixture.apply(txn([put('c', '1'), put('b', '1'), del('a')]));
    expect(brief(read(stream)).slice(3)).toEqual(['events 0 @3 3,3,3', 'events 1 @3 3,3']);
    fixture.apply(del('b'));
    expect(brief(read(stream))).toEqual(['events 0 @4 4']);
  });

  it('carry the value from before the whole transaction as prevKv', () => {
    const fixture = new HubFixture();
    fixture.apply(put('k', 'old'));
    const stream = fixture.open();
    stream.create(spec('k', { prevKv: true }));
    fixture.apply(txn([txn([put('k', 'between')]), del('a', '\0')]));
    const received = read(stream).flatMap((output) => (output.kind === 'events' ? output.events : []));
    expect(received.map(({ type, prevKv }) => [type, prevKv?.value])).toEqual([
      ['put', 'old'],
      ['delete', 'old'],
    ]);
  });
});

describe('a watch stream with a stalled reader', () => {
  it('has a bounded buffer and loses no events', () => {
    const fixture = new HubFixture({ streamBytesMax: 10_000, recentRevisionsMax: 50 });
    const [slow, quick] = [fixture.open(), fixture.open()];
    for (const stream of [slow, quick]) stream.create(spec('a'));
    const seen = { slow: 0, quick: 0 };
    for (let count = 0; count < 2_000; count += 1) {
      fixture.apply(put('a', 'x'.repeat(1_000)));
      fixture.feedOnce(100);
      seen.quick += brief(read(quick)).filter((line) => line.startsWith('events')).length;
      expect(slow.queued.bytes).toBeLessThan(12_500);
    }
    expect(seen.quick).toBe(2_000);
    const received: number[] = [];
    do {
      for (const output of read(slow)) {
        if (output.kind === 'events') received.push(...output.events.map(({ revision }) => revision.main));
      }
    } while (fixture.feedOnce(7));
    for (const output of read(slow))
      if (output.kind === 'events') received.push(...output.events.map(({ revision }) => revision.main));
    expect(received).toEqual(Array.from({ length: 2_000 }, (_, at) => at + 2));
  });

  it('gets no progress notifications while it is behind', () => {
    const fixture = new HubFixture({ streamBatchesMax: 2 });
    const stream = fixture.open();
    stream.create(spec('a', { progressNotify: true }));
    for (let count = 0; count < 3; count += 1) fixture.apply(put('a', 'x'));
    stream.requestProgress();
    stream.notifyProgress();
    expect(brief(read(stream))).toEqual(['created 0 @1', 'events 0 @2 2']);
  });
});

describe('watch progress notifications', () => {
  it('are sent only to idle, synced watchers with progressNotify', () => {
    const fixture = new HubFixture();
    const stream = fixture.open();
    stream.requestProgress();
    stream.create(spec('a', { progressNotify: true }));
    stream.create(spec('b', { progressNotify: true }));
    stream.create(spec('c'));
    stream.notifyProgress();
    fixture.apply(put('a', 'x'));
    stream.notifyProgress();
    stream.notifyProgress();
    expect(brief(read(stream)).slice(3)).toEqual([
      'progress 0 @1',
      'progress 1 @1',
      'events 0 @2 2',
      'progress 1 @2',
      'progress 0 @2',
      'progress 1 @2',
    ]);
  });

  it('that a client requests are sent after the queued events, and not at all while a watcher is behind', () => {
    const fixture = new HubFixture();
    const stream = fixture.open();
    stream.create(spec('a'));
    fixture.apply(put('a', 'x'));
    stream.requestProgress();
    stream.create(spec('a', { startRevision: 1 }));
    stream.requestProgress();
    expect(brief(read(stream))).toEqual(['created 0 @1', 'events 0 @2 2', 'progress -1 @2', 'created 1 @1']);
  });
});

describe('watch IDs', () => {
  it('are assigned from 0 or chosen by the client, and duplicates are rejected', () => {
    const fixture = new HubFixture();
    const stream = fixture.open();
    stream.create(spec('a'), 1n);
    stream.create(spec('a'));
    stream.create(spec('a'));
    stream.create(spec('a'), -7n);
    stream.create(spec('a'), 1n);
    stream.cancel(1n);
    stream.cancel(1n);
    stream.create(spec('a'), 1n);
    expect(brief(read(stream))).toEqual([
      'created 1 @1',
      'created 0 @1',
      'created 2 @1',
      'created -7 @1',
      'refused duplicateId',
      'canceled 1 @1',
      'created 1 @1',
    ]);
  });
});

describe("the server's watch dispatcher", () => {
  it('retains nothing after watchers are canceled or their stream is closed', () => {
    const fixture = new HubFixture();
    const stream = fixture.open();
    for (let count = 0; count < 10_000; count += 1) {
      stream.create(spec('a', { rangeEnd: count % 2 === 0 ? '' : 'b', startRevision: count % 3 }), 5n);
      stream.cancel(5n);
      read(stream);
    }
    expect([stream.watchers, fixture.hub.watchers, fixture.hub.isEmpty]).toEqual([0, 0, true]);
    stream.create(spec('a'));
    stream.close();
    stream.close();
    fixture.apply(put('a', 'x'));
    expect([fixture.hub.isEmpty, fixture.hub.streams.length, stream.take()]).toEqual([true, 0, undefined]);
  });
});

describe("the server's memory limits for watches", () => {
  it('allow fewer watchers on a smaller heap', () => {
    const limitsOf = (bytes: number) =>
      new WatchHub({ revision: 1, wake: () => undefined, heap: new HeapAccount(bytes) }).limits;
    expect(limitsOf(256 * 2 ** 20)).toMatchObject({ watchersMax: 131_072, watchedKeyBytesMax: 16 * 2 ** 20 });
    expect(limitsOf(8 * 2 ** 30)).toMatchObject({ watchersMax: 1_000_000, watchedKeyBytesMax: 256 * 2 ** 20 });
  });

  it('reject new watchers while the heap is full, and accept them again afterwards', () => {
    const state = { heapBytes: 900 * 2 ** 20, deletableKeys: 0 };
    const heap = new HeapAccount(1_000 * 2 ** 20);
    heap.track(() => state);
    // Clients always get 1 % of the heap.
    expect(heap.tryRetain(10 * 2 ** 20)).toBe(true);
    const hub = new WatchHub({ revision: 1, wake: () => undefined, heap });
    const stream = hub.open(silentReader);
    stream.create(spec('a'));
    state.heapBytes = 800 * 2 ** 20;
    stream.create(spec('a'));
    expect(brief(read(stream))).toEqual(['refused tooManyWatchers', 'created 1 @1']);
  });
});

it('WatchHub keeps a reserve above its limit for owners with few watchers', () => {
  const hub = new WatchHub({ revision: 1, wake: () => undefined, limits: { watchersMax: 160 } });
  const watchersOf = (owner: string): number => {
    const stream = hub.open(silentReader, undefined, owner);
    for (let n = 0; n < 200; n += 1) stream.create(spec('a'));
    return stream.watchers;
  };
  expect([watchersOf('client:leaky'), watchersOf('client:good')]).toEqual([160, 10]);
});
