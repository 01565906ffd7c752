import { describe, expect, it } from 'vitest';
import { compact, del, put } from '../../node/requests.ts';
import { SmallHeap, StallingClient, VALUE_BYTES } from './small-heap.ts';

/** Deletes `data/`, writes `data/later` `puts` times and compacts all history, before the feeder can read any of it. */
async function deleteAndCompact({ member: { kv, node }, cluster }: SmallHeap, puts: number): Promise<void> {
  const revision = node.machine.revision + 1 + puts;
  const deleted = kv.deleteRange(del('data/', 'data0'));
  const written = Array.from({ length: puts }, () => kv.put(put('data/later', 'x')));
  await cluster.run(Promise.all([deleted, ...written, kv.compact(compact(revision), false)]));
}

function prevSizes({ responses }: StallingClient): readonly (number | undefined)[] {
  return responses.flatMap(({ events }) => events.map(({ prevKv }) => prevKv?.value.length));
}

function holdsHistory({ member }: SmallHeap): boolean {
  return member.node.machine.removedRevision < member.node.machine.compactedRevision;
}

describe('an up-to-date watcher whose client keeps reading', () => {
  it.each([
    { puts: 0, fragment: false },
    { puts: 3, fragment: false },
    { puts: 3, fragment: true },
  ])(
    'receives all events of a large delete and of later puts, even if they are compacted at once (%o)',
    async ({ puts, fragment }) => {
      const small = await SmallHeap.start();
      const keys = await small.load(100);
      const client = new StallingClient(small).watch('data/', { prevKv: true, fragment });
      await deleteAndCompact(small, puts);
      await small.settle();
      expect(prevSizes(client)).toEqual([...keys.map(() => VALUE_BYTES), ...[undefined, 1, 1].slice(0, puts)]);
      await small.cluster.clock.advance(500);
      expect(holdsHistory(small)).toBe(false);
    },
  );

  it('loses no event to a compaction while the buffers of the member are full', async () => {
    const small = await SmallHeap.start({ bufferBytesMax: 1, recentRevisionsMax: 1 });
    const keys = await small.load(5);
    const client = new StallingClient(small).watch('data/', { prevKv: true });
    await deleteAndCompact(small, 3);
    await small.settle();
    expect(client.keys()).toHaveLength(keys.length + 3);
  });

  it('loses no event to a compaction, even if one delete has more events for 60 watchers than can be buffered', async () => {
    const small = await SmallHeap.start({ revisionBytesMax: 50_000 });
    const keys = Array.from({ length: 60 }, (_, at) => `data/${'/'.repeat(at)}`);
    for (const key of keys) await small.put(key);
    const clients = keys.map((key) => new StallingClient(small).watch(key));
    await deleteAndCompact(small, 1);
    await small.settle();
    expect(clients.map((client) => client.keys().length)).toEqual(keys.map((_, at) => (at === 0 ? 61 : 60 - at)));
  });
});

describe('compacted history that is retained for a slow watcher', () => {
  async function held() {
    const small = await SmallHeap.start({ streamBytesMax: 100_000 });
    await small.load(300);
    const client = new StallingClient(small).watch('data/', { prevKv: true, fragment: true });
    client.isReading = false;
    await deleteAndCompact(small, 1);
    await small.cluster.clock.advance(1_000);
    expect(holdsHistory(small)).toBe(true);
    return { small, client };
  }

  it('is removed when the client has read nothing for 5 seconds', async () => {
    const { small, client } = await held();
    await small.cluster.clock.advance(6_000);
    expect(holdsHistory(small)).toBe(false);
    client.resume();
    expect(client.responses.at(-1)).toMatchObject({ canceled: true, compactRevision: 303n });
  });

  it('is removed after a minute if the client reads too slowly', async () => {
    const { small, client } = await held();
    for (let seconds = 1; seconds < 60; seconds += 4) {
      expect(holdsHistory(small)).toBe(true);
      client.call.drained();
      await small.cluster.clock.advance(4_000);
    }
    expect(holdsHistory(small)).toBe(false);
  });

  it('is removed when the stream closes', async () => {
    const { small, client } = await held();
    client.call.closed();
    await small.cluster.clock.advance(2_000);
    expect(holdsHistory(small)).toBe(false);
  });

  it('is not served to a new watcher', async () => {
    const { small } = await held();
    const late = new StallingClient(small).watch('data/', { from: 302 });
    await small.settle();
    expect(late.outline()).toEqual(['created 0', 'canceled 0']);
  });
});
