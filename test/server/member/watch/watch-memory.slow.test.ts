import { describe, expect, it } from 'vitest';
import { compact } from '../../node/requests.ts';
import { HEAP_BYTES, SmallHeap, StallingClient, VALUE_BYTES } from './small-heap.ts';

const sum = (numbers: readonly number[]): number => numbers.reduce((total, one) => total + one, 0);

/** Returns a member with 100 keys, whose values are four times the limit of a revision. */
async function loaded(limits?: Parameters<typeof SmallHeap.start>[0]) {
  const small = await SmallHeap.start(limits);
  return { small, keys: await small.load(100) };
}

describe("a watcher's catch-up from history", () => {
  it('reads previous values from disk only for watchers that set prevKv', async () => {
    const { small, keys } = await loaded();
    const from = await small.deleteAll();
    const one = new StallingClient(small).watch('data/0007', { from, prevKv: true });
    const all = new StallingClient(small).watch('data/', { from });
    await small.settle();
    expect([one.keys(), all.keys()]).toEqual([['data/0007'], keys]);
    expect(sum(small.loaded)).toBe(1);
  });

  it('reserves heap while it reads from disk, and releases it afterwards', async () => {
    const { small } = await loaded();
    const from = await small.deleteAll();
    new StallingClient(small).watch('data/', { from, prevKv: true, fragment: true });
    const read = small.member.store.readRevisions.bind(small.member.store);
    const spare: number[] = [];
    small.member.store.readRevisions = (revisions) => {
      spare.push(small.heap.reservedBytes - revisions.length * VALUE_BYTES);
      return read(revisions);
    };
    await small.settle();
    expect(sum(small.loaded)).toBe(100);
    expect(Math.min(...spare)).toBeGreaterThanOrEqual(0);
    expect(small.heap.reservedBytes).toBe(0);
  });

  it('does not fragment the small responses of single-key watchers, even if the whole revision is very large', async () => {
    const { small, keys } = await loaded();
    const from = await small.deleteAll();
    const client = new StallingClient(small);
    for (const key of keys) client.watch(key, { from, prevKv: true, fragment: true });
    await small.settle();
    expect(keys.flatMap((_, at) => client.keys(BigInt(at)))).toEqual(keys);
    expect(client.responses.filter(({ fragment }) => fragment)).toEqual([]);
  });

  it('makes progress in small reads when the heap is full', async () => {
    const { small, keys } = await loaded();
    const client = new StallingClient(small).watch('data/', { prevKv: true, fragment: true });
    small.heap.track(() => ({ heapBytes: HEAP_BYTES, deletableKeys: 0 }));
    small.heap.hold(HEAP_BYTES);
    await small.deleteAll();
    await small.settle();
    expect(client.keys()).toEqual(keys);
    expect(Math.max(...small.loaded) * VALUE_BYTES).toBeLessThan(64 * 1024);
  });
});

describe.each(['live', 'past'])(
  'a single revision with more watch events than fit in the buffer (%s events)',
  (when) => {
    async function watched(fragment: boolean, { isReading = true, responseBytesMax = HEAP_BYTES / 2 } = {}) {
      const { small, keys } = await loaded({ responseBytesMax, streamBytesMax: 100_000 });
      const client = new StallingClient(small);
      const from = small.member.node.machine.revision + 1;
      if (when === 'past') await small.deleteAll();
      client.watch('data/', { from, prevKv: true, fragment }).watch('other');
      client.isReading = isReading;
      if (when === 'live') await small.deleteAll();
      await small.settle();
      return { small, keys, client };
    }

    it('arrives in fragments, with no other response between them', async () => {
      const { small, keys, client } = await watched(true, { isReading: false });
      expect(sum(small.loaded)).toBeLessThan(30);
      client.watch('third');
      await small.put('other');
      client.resume();
      await small.settle();
      expect(client.outline().slice(2)).toEqual(['fragments 0', 'events 0', 'created 2', 'events 1']);
      expect(client.keys()).toEqual(keys);
      const sizes = client.responses.flatMap(({ events }) => events.map(({ prevKv }) => prevKv?.value.length ?? 0));
      expect(sum(sizes)).toBe(100 * VALUE_BYTES);
      expect(small.feeder.hub.bufferedBytes).toBe(0);
    });

    it('arrives in one response if the watcher accepts no fragments', async () => {
      const { small, keys, client } = await watched(false);
      expect(client.outline().slice(2)).toEqual(['events 0']);
      expect(client.keys()).toEqual(keys);
      expect(small.large.bytes).toBe(0);
    });

    it('cancels a watcher without the fragment option if the response is too large, but keeps the stream open', async () => {
      const { small, client } = await watched(false, { responseBytesMax: 500_000 });
      await small.put('data/later');
      await small.put('other');
      await small.settle();
      expect(client.outline().slice(2)).toEqual(['canceled 0', 'events 1']);
      expect(client.responses[2]?.cancelReason).toMatch(
        /ResourceExhausted desc = quorate: response is too large: revision 102 has 5\d{5} bytes .* at most 500000/,
      );
      expect([small.large.bytes, small.feeder.hub.bufferedBytes]).toEqual([0, 0]);
    });

    it('cancels the watcher if a compaction removes the revision before all its fragments are sent', async () => {
      const { small, client } = await watched(true, { isReading: false });
      client.watch('third');
      await small.put('other');
      await small.cluster.run(small.member.kv.compact(compact(103), false));
      await small.cluster.clock.advance(7_000);
      client.resume();
      await small.settle();
      expect(client.outline().slice(2)).toEqual(['fragments 0', 'canceled 0', 'created 2', 'events 1']);
    });

    it('frees its memory when the stream closes between its fragments', async () => {
      const { small, client } = await watched(true, { isReading: false });
      client.watch('third').call.closed();
      expect([small.feeder.hub.bufferedBytes, small.feeder.hub.isEmpty]).toEqual([0, true]);
    });
  },
);

describe('the memory limit for large unfragmented watch responses', () => {
  /** Returns a member on which a client has left one response unread, and a second client waits for memory. */
  async function waiting() {
    const { small, keys } = await loaded({ unsentBytesMax: 500_000 });
    const stalled = new StallingClient(small).watch('data/', { prevKv: true });
    await small.settle();
    stalled.isReading = false;
    const from = await small.deleteAll();
    await small.settle();
    const second = new StallingClient(small).watch('data/', { from, prevKv: true });
    await small.settle();
    expect([stalled.keys(), second.keys()]).toEqual([keys, []]);
    return { small, keys, stalled, second };
  }

  it("delays one client's response until another client has read its own", async () => {
    const { small, keys, stalled, second } = await waiting();
    stalled.resume();
    await small.settle();
    expect(second.keys()).toEqual(keys);
  });

  it('resets the stream of a client that never reads, so that a waiting client gets its response', async () => {
    const { small, keys, stalled, second } = await waiting();
    await small.cluster.clock.advance(6_000);
    await small.settle();
    expect([stalled.isReset, second.keys(), small.large.bytes]).toEqual([true, keys, 0]);
  });

  it('does not reset the stream of a client that reads slowly, even if another client waits', async () => {
    const { small, stalled, second } = await waiting();
    for (; stalled.readProgress < 10; stalled.readProgress += 1) await small.cluster.clock.advance(4_000);
    expect([stalled.isReset, second.outline()]).toEqual([false, ['created 0']]);
  });

  it('does not reset the stream of a stalled client if no other client waits for memory', async () => {
    const { small, stalled, second } = await waiting();
    second.call.closed();
    await small.cluster.clock.advance(20_000);
    expect(stalled.isReset).toBe(false);
  });

  it('keeps the event buffers bounded while 20 clients wait for their responses', async () => {
    const { small, keys, stalled } = await waiting();
    const clients: StallingClient[] = [];
    for (let at = 0; at < 20; at += 1) {
      clients.push(new StallingClient(small).watch('data/', { from: 102, prevKv: true }));
      await small.settle();
    }
    const { bufferedBytes, limits } = small.feeder.hub;
    expect(bufferedBytes).toBeLessThan(limits.bufferBytesMax + limits.revisionBytesMax);
    stalled.resume();
    await small.cluster.until(() => clients.every((client) => client.keys().length === keys.length));
  });

  it('allows a single response that is larger than the heap budget', async () => {
    const small = await SmallHeap.start();
    for (let at = 0; at < 8; at += 1) await small.put(`data/${at}`, 'x'.repeat(1_100_000));
    const client = new StallingClient(small).watch('data/', { prevKv: true });
    await small.deleteAll();
    await small.settle();
    expect(client.keys()).toHaveLength(8);
  });
});

describe('watch responses that stalled clients have not read', () => {
  it('do not delay a fragmented response to another client', async () => {
    const { small, keys } = await loaded({ unsentBytesMax: 100_000, smallBytesMax: 25_000 });
    const watch = () => new StallingClient(small).watch('data/', { prevKv: true, fragment: true });
    const [stalled, reading] = [Array.from({ length: 8 }, watch), watch()];
    await small.settle();
    for (const client of stalled) client.isReading = false;
    await small.deleteAll();
    await small.settle();
    expect([reading.keys(), small.large.bytes]).toEqual([keys, 0]);
  });

  it('share one memory limit across streams, and do not delay small responses', async () => {
    const small = await SmallHeap.start({ unsentBytesMax: 1_000_000 });
    const stalled = Array.from({ length: 8 }, () => new StallingClient(small).watch('large'));
    const reading = [new StallingClient(small).watch('large'), new StallingClient(small).watch('small')];
    await small.settle();
    for (const client of stalled) client.isReading = false;
    await small.put('large', 'x'.repeat(200_000));
    await small.put('small');
    await small.settle();
    expect(stalled.flatMap((client) => client.keys())).toHaveLength(5);
    expect(reading.flatMap((client) => client.keys())).toEqual(['small']);
    await small.cluster.clock.advance(6_000);
    expect(reading.flatMap((client) => client.keys())).toEqual(['large', 'small']);
  });
});

describe('watch stream buffers', () => {
  /** Returns a member with 20 clients that stopped reading, each with 10 large changes of its own key. */
  async function stalled() {
    const small = await SmallHeap.start();
    const clients = Array.from({ length: 20 }, (_, at) => new StallingClient(small).watch(`k${at}`));
    for (const client of clients) client.isReading = false;
    for (let at = 0; at < 200; at += 1) await small.put(`k${at % 20}`, 'x'.repeat(VALUE_BYTES));
    return { small, clients };
  }

  it('share one memory limit, count against the heap budget, and lose no event', async () => {
    const { small, clients } = await stalled();
    const { hub } = small.feeder;
    expect(hub.load().bytes).toBeLessThan(hub.limits.bufferBytesMax);
    const retainedBytes = small.heap.retainedBytes;
    for (const client of clients) client.resume();
    await small.settle();
    expect(clients.map((client) => client.keys().length)).toEqual(clients.map(() => 10));
    expect(retainedBytes - small.heap.retainedBytes).toBeGreaterThanOrEqual(hub.limits.bufferBytesMax);
  });

  it('that are filled by stalled clients do not delay a client that keeps reading', async () => {
    const { small } = await stalled();
    const reading = new StallingClient(small).watch('k0', { from: 1 });
    await small.put('k0');
    await small.settle();
    expect(reading.keys()).toHaveLength(11);
  });

  it('apply backpressure when full: the server reads at most 64 more requests from a stalled client', async () => {
    const { small } = await stalled();
    const client = new StallingClient(small);
    client.isReading = false;
    let sent = 0;
    for (; !client.isPaused && sent < 1_000; sent += 1) client.watch('k0', { from: -1 });
    expect(sent).toBe(64);
    await small.settle();
    client.resume();
    await small.settle();
    expect([client.isPaused, client.responses.length]).toEqual([false, 64]);
  });

  it('count an event once toward their memory limit, however many streams hold it', async () => {
    const small = await SmallHeap.start();
    for (let at = 0; at < 20; at += 1) new StallingClient(small).watch('k').isReading = false;
    await small.settle();
    await small.put('k', 'x'.repeat(VALUE_BYTES));
    expect(small.feeder.hub.load().outputs).toBe(20);
    expect(small.feeder.hub.bufferedBytes).toBeLessThan(2 * VALUE_BYTES);
  });

  it('count the previous values that buffered events keep in memory, even if no watcher requested prevKv', async () => {
    const small = await SmallHeap.start();
    await small.load(10);
    new StallingClient(small).watch('data/').isReading = false;
    await small.settle();
    await small.deleteAll();
    expect(small.feeder.hub.bufferedBytes).toBeGreaterThan(10 * VALUE_BYTES);
  });
});

describe('the cache of recent watch events', () => {
  it('counts against the heap budget, and uses at most 1/64 of the heap', async () => {
    const small = await SmallHeap.start();
    new StallingClient(small).watch('other');
    const before = small.heap.retainedBytes;
    await small.load(100);
    expect(small.heap.retainedBytes - before).toBeGreaterThan(0);
    expect(small.heap.retainedBytes - before).toBeLessThanOrEqual(HEAP_BYTES / 64);
  });
});
