/** The cluster loses writes that a feed has delivered, and then reuses their revisions. */
import { describe, expect, it, onTestFinished } from 'vitest';
import type { Client, FeedBatch, FeedSink } from '../../../../client/index.ts';
import { seededRandom } from '../../../../server/lib/random.ts';
import { SdkCluster } from '../../sdk-cluster.ts';

const CURSOR = 'feed/f/cursor';
const LOST_WRITES = 3;

async function start(kind: string) {
  const cluster = new SdkCluster(1);
  const { nodes, clock } = cluster;
  onTestFinished(() => nodes.stopAll());
  await cluster.startAll();
  let clients = 0;
  const connect = (transport = cluster.quiet) => cluster.connect({ transport, random: seededRandom(++clients) });
  const copy = { keys: new Set<string>(), cursor: 0, snapshots: 0 };
  const apply = (batch: FeedBatch | undefined): void => {
    if (batch?.kind === 'resync') copy.keys.clear();
    if (batch?.kind === 'synced') copy.snapshots += 1;
    if (batch?.kind === 'initial') for (const { key } of batch.entries) copy.keys.add(key);
    if (batch?.kind === 'events')
      for (const event of batch.events) if (event.kind === 'put') copy.keys.add(event.kv.key);
  };
  const sink: FeedSink = {
    load: async () => copy.cursor,
    async store(_claim, cursor, batch) {
      apply(batch);
      copy.cursor = cursor;
    },
  };
  const consume = async (client: Client) => {
    const stopping = new AbortController();
    const feed = client.feed('f', { prefix: 'd/' });
    const running = feed.consume(kind === 'sink' ? sink : apply, { signal: stopping.signal });
    await clock.advance(200);
    return () => (stopping.abort(), cluster.run(running));
  };
  const write = async (label: string, count: number): Promise<void> => {
    const writer = await connect();
    for (let index = 0; index < count; index += 1) {
      await cluster.run(writer.kv.put(`d/${label}${index}`, ''));
      await clock.advance(50);
    }
    await cluster.run(writer.close());
  };
  /** Writes keys, and resolves with a function that loses them, and runs `meanwhile` before `client` can reconnect. */
  const writeDoomed = async () => {
    const restore = nodes.copyDisk(1n);
    await write('lost', LOST_WRITES);
    return async (meanwhile: () => Promise<unknown>): Promise<void> => {
      cluster.crash(1n);
      restore();
      cluster.network.fault = () => 'cutBefore';
      await cluster.startAll();
      await meanwhile();
      cluster.network.fault = () => 'none';
    };
  };
  const expectEqualCopy = async (): Promise<void> => {
    await clock.advance(30_000);
    const { entries } = await cluster.run((await connect()).kv.list({ prefix: 'd/' }));
    expect([...copy.keys].sort()).toEqual(entries.map(({ key }) => key));
  };
  const client = await connect(cluster.network);
  const stop = await consume(client);
  await write('old', 1);
  return { cluster, client, copy, stop, connect, consume, write, writeDoomed, expectEqualCopy };
}

describe.each(['function', 'sink'])('the copy of a feed with a %s', (kind) => {
  it.each([0, 2 * LOST_WRITES, 20].flatMap((writes) => [0, 15_000].map((awayMs) => ({ writes, awayMs }))))(
    'equals the cluster after a rollback, $writes new writes and $awayMs ms without a connection',
    async ({ writes, awayMs }) => {
      const { cluster, write, writeDoomed, expectEqualCopy } = await start(kind);
      const rollBack = await writeDoomed();
      await rollBack(() => write('new', writes).then(() => cluster.clock.advance(awayMs)));
      await expectEqualCopy();
    },
  );

  it('equals the cluster if another consumer takes over before the first one detects the rollback', async () => {
    const { cluster, connect, consume, write, writeDoomed, expectEqualCopy } = await start(kind);
    const rollBack = await writeDoomed();
    await rollBack(async () => {
      await write('new', 20);
      await consume(await connect());
      await cluster.clock.advance(20_000);
    });
    await expectEqualCopy();
  });

  it('equals the cluster if the client has detected the rollback before the consumer starts', async () => {
    const { cluster, client, stop, consume, write, writeDoomed, expectEqualCopy } = await start(kind);
    const rollBack = await writeDoomed();
    await stop();
    const watch = client.watch('any')[Symbol.asyncIterator]();
    await cluster.run(watch.next());
    await rollBack(async () => undefined);
    expect((await cluster.run(watch.next())).value).toMatchObject({ kind: 'resync' });
    await write('new', 20);
    await consume(client);
    await expectEqualCopy();
  });

  it('needs no snapshot after a restart that loses nothing', async () => {
    const { cluster, copy, write, expectEqualCopy } = await start(kind);
    cluster.crash(1n);
    await cluster.clock.advance(15_000);
    await cluster.startAll();
    await write('new', 2);
    await expectEqualCopy();
    expect(copy.snapshots).toBe(1);
  });

  it('continues at a cursor without a cluster ID, and adds the ID', async () => {
    const { cluster, client, copy, stop, consume } = await start(kind);
    await stop();
    const read = async () => (await cluster.run(client.kv.get(CURSOR)))?.json() as object;
    await cluster.run(client.kv.put(CURSOR, JSON.stringify({ ...(await read()), cluster: undefined })));
    await consume(client);
    expect(await read()).toHaveProperty('cluster');
    expect(copy.snapshots).toBe(1);
  });
});
