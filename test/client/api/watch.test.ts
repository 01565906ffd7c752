import { describe, expect, it } from 'vitest';
import { Watch, type WatchBatch, type WatchOptions } from '../../../client/api/watch.ts';
import type { WatchNotification } from '../../../client/calls/stream/watch-feed.ts';
import { type Revision, revision } from '../../../client/core/ids.ts';
import { QuorateError } from '../../../client/core/quorate-error.ts';
import type { KeyRange } from '../../../client/wire/key-range.ts';
import { KeyValue } from '../../../client/wire/key-value.ts';
import type { RangeResult } from '../../../client/wire/kv-responses.ts';

const kv = (key: string, at = 1): KeyValue =>
  new KeyValue(Buffer.from(key), new Uint8Array(0), revision(at), revision(at), 1, undefined);
const page = (keys: readonly string[], at: number, more = false): RangeResult => ({
  entries: keys.map((key) => kv(key)),
  more,
  count: keys.length,
  revision: revision(at),
});
const events = (at: number, ...keys: readonly string[]): WatchNotification => ({
  kind: 'events',
  events: keys.map((key) => ({ kind: 'put', kv: kv(key, at) })),
  revision: revision(at),
});
const began = (at: number): WatchNotification => ({ kind: 'began', revision: revision(at) });
const compacted = (at: number): WatchNotification => ({ kind: 'compacted', revision: revision(at) });

function summarize(batch: WatchBatch): string {
  if (batch.kind === 'initial') return `initial ${batch.entries.map(({ key }) => key).join(' ')} @${batch.revision}`;
  if (batch.kind !== 'events') return `${batch.kind} @${batch.revision}`;
  return batch.events.map((event) => (event.kind === 'put' ? event.kv.key : event.key)).join(' ');
}

class Setup {
  readonly opened: string[] = [];
  readonly read: string[] = [];
  readonly limits: number[] = [];
  readonly pauses: number[] = [];
  ended = 0;
  isOver = false;
  readonly sources: readonly (readonly WatchNotification[])[];
  readonly pages: readonly (RangeResult | QuorateError)[];

  /** Takes the notifications of each successive event stream, and the pages that successive reads return. */
  constructor(sources: readonly (readonly WatchNotification[])[], pages: readonly (RangeResult | QuorateError)[] = []) {
    this.sources = sources;
    this.pages = pages;
  }

  watch(options: WatchOptions, range: KeyRange = { prefix: '' }): Watch {
    return new Watch(range, options, {
      open: ({ from }) => {
        const notifications = [...(this.sources[this.opened.length] ?? [])];
        this.opened.push(String(from));
        return {
          isInterrupted: false,
          requestProgress: () => undefined,
          next: () => Promise.resolve(notifications.shift()),
          end: () => {
            this.ended += 1;
          },
        };
      },
      read: async (requested, { consistency, limit = 0 }) => {
        this.limits.push(limit);
        const answer = this.pages[this.read.length];
        this.read.push(JSON.stringify([requested, consistency]));
        if (answer === undefined || answer instanceof QuorateError) throw answer ?? new Error('no such page');
        return answer;
      },
      pause: async (failures) => {
        this.pauses.push(failures);
      },
      onBegin: () => true,
      onOver: () => {
        this.isOver = true;
      },
    });
  }

  async all(options: WatchOptions): Promise<readonly string[]> {
    const batches: string[] = [];
    for await (const batch of this.watch(options)) batches.push(summarize(batch));
    return batches;
  }
}

describe('client.watch', () => {
  it('without a start revision yields a `synced` marker with the current revision, and then events', async () => {
    const setup = new Setup([[began(7), events(8, 'a', 'b'), events(9, 'c')]]);
    expect(await setup.all({})).toEqual(['synced @7', 'a b', 'c']);
    expect(setup.opened).toEqual(['undefined']);
    expect([setup.ended > 0, setup.isOver]).toEqual([true, true]);
  });

  it('from a given revision yields events, and a `resync` marker where a compaction removed some', async () => {
    const setup = new Setup([[began(7), events(5, 'a'), compacted(20), events(20, 'b')]]);
    expect(await setup.all({ from: revision(5) })).toEqual(['a', 'resync @20', 'b']);
    expect(setup.opened).toEqual(['5']);
  });

  it('requests revision 1 for from: 0, because etcd treats 0 as the current revision', async () => {
    const setup = new Setup([[began(7), events(2, 'a')]]);
    expect(await setup.all({ from: revision(0) })).toEqual(['a']);
    expect(setup.opened).toEqual(['1']);
  });

  it('accepts `from` as a string or bigint, and rejects an invalid revision without a request', async () => {
    const from = (value: unknown): WatchOptions => ({ from: value as Revision });
    for (const [value, requested] of [
      ['7', '7'],
      [7n, '7'],
      [null, 'undefined'],
      ['', 'undefined'],
    ] as const) {
      const setup = new Setup([[]]);
      for await (const batch of setup.watch(from(value))) summarize(batch);
      expect(setup.opened).toEqual([requested]);
    }
    for (const value of [Number.NaN, 1.5, -1, 'latest', {}]) {
      const setup = new Setup([[]]);
      const refused = (async () => {
        for await (const batch of setup.watch(from(value))) summarize(batch);
      })();
      await expect(refused).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
      expect(setup.opened).toEqual([]);
    }
  });

  it('with `initial: true` yields a snapshot at one revision, and then the later events', async () => {
    const setup = new Setup([[began(9), events(8, 'z')]], [page(['a', 'b'], 7, true), page(['c'], 9)]);
    expect(await setup.all({ initial: true })).toEqual(['initial a b @7', 'initial c @7', 'synced @7', 'z']);
    expect(setup.read).toEqual([
      '[{"prefix":""},"linearizable"]',
      `[${JSON.stringify({ start: Buffer.from('b\0') })},{"revision":7}]`,
    ]);
    expect(setup.opened).toEqual(['8']);
  });

  it('with initial: true yields only the end-of-snapshot marker `synced` for an empty range', async () => {
    expect(await new Setup([[]], [page([], 7)]).all({ initial: true })).toEqual(['synced @7']);
  });

  it('with `initial: true` yields a new snapshot after a compaction', async () => {
    const setup = new Setup([[events(8, 'x'), compacted(20)], [events(31, 'y')]], [page(['a'], 7), page(['b'], 30)]);
    expect(await setup.all({ initial: true })).toEqual([
      'initial a @7',
      'synced @7',
      'x',
      'resync @20',
      'initial b @30',
      'synced @30',
      'y',
    ]);
    expect(setup.opened).toEqual(['8', '31']);
  });

  it('restarts the initial snapshot if a compaction occurs between its pages', async () => {
    const pages = [page(['a'], 7, true), new QuorateError('COMPACTED'), page(['b'], 30)];
    expect(await new Setup([[]], pages).all({ initial: true })).toEqual([
      'initial a @7',
      'resync @7',
      'initial b @30',
      'synced @30',
    ]);
  });

  it('rejects if reading the initial snapshot fails permanently', async () => {
    const setup = new Setup([], [new QuorateError('PERMISSION_DENIED')]);
    await expect(setup.all({ initial: true })).rejects.toMatchObject({ code: 'PERMISSION_DENIED' });
    expect(setup.isOver).toBe(true);
  });

  it('retries a page of the initial snapshot with backoff after a transient error', async () => {
    const late = new QuorateError('DEADLINE_EXCEEDED', { outcome: 'notApplied', retryable: true });
    const pages = [late, late, page(['a'], 7, true), new QuorateError('UNAVAILABLE'), page(['b'], 7)];
    const setup = new Setup([[]], pages);
    expect(await setup.all({ initial: true })).toEqual(['initial a @7', 'initial b @7', 'synced @7']);
    expect(setup.pauses).toEqual([1, 2, 1]);
    // The retry reads the same page.
    expect(setup.read[4]).toBe(setup.read[3]);
  });

  it('halves the snapshot page size after RESPONSE_TOO_LARGE or a timeout', async () => {
    const tooLarge = new QuorateError('RESPONSE_TOO_LARGE');
    const late = new QuorateError('DEADLINE_EXCEEDED', { outcome: 'notApplied', retryable: true });
    const setup = new Setup([[]], [tooLarge, late, page(['a'], 7, true), page(['b'], 7, true), page(['c'], 7)]);
    expect(await setup.all({ initial: true })).toEqual(['initial a @7', 'initial b @7', 'initial c @7', 'synced @7']);
    expect(setup.limits).toEqual([1_000, 500, 250, 500, 500]);
    expect(setup.pauses).toEqual([1]);
    const single = new Setup(
      [],
      Array.from({ length: 20 }, () => tooLarge),
    );
    await expect(single.all({ initial: true })).rejects.toThrow('RESPONSE_TOO_LARGE');
    expect(single.limits.at(-1)).toBe(1);
  });

  it('yields no more batches after an abort during the initial snapshot', async () => {
    const setup = new Setup([[]], [page(['a'], 7)]);
    const controller = new AbortController();
    const batches: string[] = [];
    for await (const batch of setup.watch({ initial: true, signal: controller.signal })) {
      batches.push(summarize(batch));
      controller.abort();
    }
    expect(batches).toEqual(['initial a @7']);
  });

  it('ends on break, on abort and on close()', async () => {
    const notifications = [began(7), events(8, 'a'), events(9, 'b')];
    const left = new Setup([notifications]);
    for await (const batch of left.watch({})) if (batch.kind === 'events') break;
    expect([left.ended > 0, left.isOver]).toEqual([true, true]);

    const aborted = new Setup([notifications]);
    const controller = new AbortController();
    for await (const _batch of aborted.watch({ signal: controller.signal })) controller.abort();
    expect(aborted.isOver).toBe(true);
    expect(await new Setup([notifications]).all({ signal: AbortSignal.abort() })).toEqual([]);

    const closed = new Setup([notifications]);
    const watch = closed.watch({});
    watch.close();
    for await (const _batch of watch) throw new Error('nothing comes of a closed watch');
    expect(closed.opened).toEqual([]);
  });

  it('ends without an error when it is closed during a snapshot read', async () => {
    const setup = new Setup([], [new QuorateError('CANCELED')]);
    const watch = setup.watch({ initial: true });
    const batches = watch[Symbol.asyncIterator]();
    const next = batches.next();
    watch.close();
    expect((await next).done).toBe(true);
  });

  it("resolves a pending next() when the iterator's return() is called", async () => {
    const setup = new Setup([]);
    let wake = (): void => undefined;
    const watch = new Watch(
      'k',
      {},
      {
        open: () => ({
          next: () => new Promise((resolve) => (wake = () => resolve(undefined))),
          end: () => wake(),
          isInterrupted: false,
          requestProgress: () => undefined,
        }),
        read: () => Promise.reject(new Error('nothing is read')),
        pause: () => Promise.reject(new Error('nothing is tried again')),
        onBegin: () => true,
        onOver: () => {
          setup.isOver = true;
        },
      },
    );
    const batches = watch[Symbol.asyncIterator]();
    const next = batches.next();
    await batches.return?.();
    expect((await next).done).toBe(true);
    expect(setup.isOver).toBe(true);
  });

  it('throws on a second iteration, and if both `initial` and `from` are set', () => {
    const watch = new Setup([]).watch({});
    watch[Symbol.asyncIterator]();
    expect(() => watch[Symbol.asyncIterator]()).toThrow('only once');
    const both = { initial: true, from: 1 as Revision };
    expect(() => new Setup([]).watch(both)[Symbol.asyncIterator]()).toThrow('INVALID_ARGUMENT');
  });
});
