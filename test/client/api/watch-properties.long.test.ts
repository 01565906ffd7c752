/**
 * Tests watches while connections are cut at arbitrary bytes, members are killed, and compactions overtake readers.
 * Apart from `resync` batches, the output must satisfy the watch checker's nine properties against an independently
 * recorded history. As a control, the checker must reject corrupted copies of the output.
 *
 * QUORATE_RUNS sets the number of forced reconnects (default 30), and QUORATE_SEED the seed.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { Client } from '../../../client/client.ts';
import { connect } from '../../../client/connect.ts';
import { revision } from '../../../client/core/ids.ts';
import { until } from '../../harness/cluster.ts';
import { requirePeer, useMembers } from '../../harness/etcd.ts';
import { FaultProxy } from '../../harness/fault-proxy.ts';
import { seededRandom } from '../../../server/lib/random.ts';
import { HistoryRecorder } from './watches/history-recorder.ts';
import { checkWatch } from './watches/checker.ts';
import { mutations } from './watches/mutations.ts';
import { Reader, type ReaderOptions } from './watches/reader.ts';
import { StoreHistory } from './watches/store-history.ts';
import { keyValue } from './watches/watched.ts';
import { ONE_KEY, WATCHED, Workload } from './watches/workload.ts';
import { firstSeed, runs } from '../../harness/seed.ts';

const CUTS = runs({ always: 30, nightly: 300 });
const SEED = firstSeed();
/** Upper bounds on the bytes from members before the next cut: within one response, or after several. */
const CUT_BYTES_MAX = [1_500, 30_000];
const WRITES_UNSEEN = 80;
/**
 * The points of the run, as fractions of all cuts, at which a member is killed or a compaction overtakes all readers.
 */
const KILLS = [0.2, 0.45, 0.8];
const COMPACTIONS = [0.33, 0.66];
/** The part of the run in which the slow readers are paused. It includes the second compaction. */
const PAUSE = { from: 0.6, to: 0.75 };
const WAIT_TIMEOUT_MS = 60_000;
/** If no reconnect is reported within this time, the cut hit a connection that was not in use yet. */
const NOTICE_MS = 1_000;

const prefix = { key: WATCHED, rangeEnd: 'w0' };
const everything = { key: '\0', rangeEnd: '\0' };
const readers: readonly ReaderOptions[] = [
  { params: { name: 'prefix', ...prefix, from: 0, initial: false, prevKv: true } },
  { params: { name: 'one key', key: ONE_KEY, rangeEnd: '', from: 0, initial: false, prevKv: true } },
  { params: { name: 'everything from the first revision', ...everything, from: 1, initial: false, prevKv: false } },
  { params: { name: 'state and events', ...prefix, from: 0, initial: true, prevKv: true } },
  { params: { name: 'hops', key: 'w/05', rangeEnd: 'w/15', from: 1, initial: false, prevKv: true }, hopsAfter: 7 },
  { params: { name: 'slow, from the first', ...prefix, from: 1, initial: false, prevKv: false }, slowMs: 40 },
  { params: { name: 'slow, with the state', ...everything, from: 0, initial: true, prevKv: true }, slowMs: 40 },
];

describe.skipIf(!requirePeer('quorate'))('client watches', () => {
  // Advertise an unusable address, so that a client cannot bypass the proxies.
  const cluster = useMembers('quorate', 3, ['--advertise-client-urls', 'http://127.0.0.1:1']);
  let proxies: readonly FaultProxy[] = [];
  let writer: Client;
  let client: Client;
  let observer: HistoryRecorder;
  let reconnects = 0;

  beforeAll(async () => {
    const { endpoints } = cluster();
    proxies = await Promise.all(endpoints.map((endpoint) => FaultProxy.start(endpoint)));
    writer = await connect(endpoints, { connectTimeout: 60_000, timeout: 30_000 });
    client = await connect(
      proxies.map(({ endpoint }) => endpoint),
      { connectTimeout: 60_000, timeout: 30_000 },
    );
    // The observer watches the member that is never killed.
    observer = await HistoryRecorder.start(endpoints[0] ?? '');
    void (async () => {
      for await (const { kind } of client.status()) if (kind === 'reconnecting') reconnects += 1;
    })();
  }, 60_000);
  afterAll(async () => {
    observer.end();
    await Promise.all([client.close(), writer.close()]);
    await Promise.all(proxies.map((proxy) => proxy.stop()));
  });

  /** Cuts the connections that carry the next bytes, until a client has to reconnect. */
  async function cut(bytes: number): Promise<void> {
    const before = reconnects;
    for (let attempt = 0; reconnects === before; attempt += 1) {
      expect(attempt, 'cuts that nobody has noticed').toBeLessThan(WAIT_TIMEOUT_MS / NOTICE_MS);
      await Promise.race(proxies.map((proxy) => proxy.cutAfter(bytes)));
      for (const proxy of proxies) proxy.disarm();
      for (let waited = 0; waited < NOTICE_MS && reconnects === before; waited += 10) await delay(10);
    }
  }

  async function hasGoneOn(reader: Reader | undefined): Promise<void> {
    const before = reader?.revision ?? 0;
    await until('a reader to go on', WAIT_TIMEOUT_MS, async () =>
      (reader?.revision ?? 0) > before ? true : undefined,
    );
  }

  it('deliver every revision once, in order and complete, under broken connections and member kills', {
    timeout: 500_000,
  }, async () => {
    const random = seededRandom(SEED);
    const startedAt = performance.now();
    const workload = new Workload(writer, SEED);
    await workload.write(100);
    workload.start();
    let compacted = -1;
    const watching = readers.map((options) => new Reader(client, options, () => compacted));
    const slow = watching.filter((_, place) => readers[place]?.slowMs !== undefined);

    /** Waits until every reader has received its start revision or initial state, and is past the last compaction. */
    const areAbreast = (some: readonly Reader[]): Promise<true> =>
      until('readers to come abreast', WAIT_TIMEOUT_MS, async () =>
        some.every((reader) => reader.revision > Math.max(compacted, 0)) ? true : undefined,
      );
    /** Writes and compacts while the readers are disconnected, so that they lose events. */
    const compactPastReaders = async (): Promise<void> => {
      await areAbreast(watching.filter((reader) => !reader.isPaused));
      for (const proxy of proxies) proxy.reject();
      await workload.write(WRITES_UNSEEN);
      compacted = (await writer.kv.put(ONE_KEY, 'compacted')).revision;
      await writer.kv.compact(revision(compacted));
      for (const proxy of proxies) proxy.resume();
    };
    let killing: Promise<void> | undefined;
    let kills = 0;
    const at = (part: number, count: number): boolean => Math.floor(part * CUTS) === count;
    for (let count = 0; count < CUTS; count += 1) {
      if (KILLS.some((part) => at(part, count))) {
        await killing;
        killing = cluster().restart(1 + (kills % 2));
        kills += 1;
      }
      if (COMPACTIONS.some((part) => at(part, count))) await compactPastReaders();
      if (at(PAUSE.from, count)) {
        await areAbreast(slow);
        for (const reader of slow) reader.pause();
      }
      if (at(PAUSE.to, count)) for (const reader of slow) reader.goOn();
      await cut(1 + random.below(CUT_BYTES_MAX[count % CUT_BYTES_MAX.length] ?? 1));
      await delay(random.below(60));
      // Let some events through between every other pair of cuts.
      if (count % 2 === 1) await hasGoneOn(watching[0]);
    }
    await killing;
    await workload.stop();
    const last = await workload.last();
    await Promise.all(watching.map((reader) => reader.until(last, WAIT_TIMEOUT_MS)));
    await until('the observer', WAIT_TIMEOUT_MS, async () => (observer.revision >= last ? true : undefined));

    expect(observer.violations()).toEqual([]);
    const history = new StoreHistory(observer.events);
    const { entries } = await writer.kv.list({ prefix: '' });
    expect([...history.contentsAt(last).values()].sort((a, b) => (a.key < b.key ? -1 : 1))).toEqual(
      entries.map(keyValue),
    );

    const all = watching.map(({ watched }) => watched);
    for (const { params, received } of all) {
      const count = (kind: string): number => received.filter((one) => one.kind === kind).length;
      console.log(`${params.name}: ${count('events')} batches, ${count('resync')} resyncs, ${count('synced')} marks`);
      expect(count('resync'), params.name).toBeGreaterThanOrEqual(COMPACTIONS.length);
    }
    expect(all.flatMap((watched) => checkWatch(history, watched, last))).toEqual([]);

    // The control: the checker must reject each corrupted copy of the records.
    for (const [name, mutation] of Object.entries(mutations)) {
      const corrupted = all.flatMap(({ params, received }) => {
        const bad = mutation(received);
        return bad === undefined ? [] : [{ params, received: bad }];
      });
      expect(corrupted.length, name).toBeGreaterThan(0);
      for (const watched of corrupted) {
        expect(checkWatch(history, watched, last), `${name}: ${watched.params.name}`).not.toEqual([]);
      }
    }
    const seconds = Math.round((performance.now() - startedAt) / 1_000);
    console.log(`${CUTS} cuts, ${reconnects} reconnects, ${kills} kills, ${last} revisions, ${seconds} s`);
  });
});
