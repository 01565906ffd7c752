/**
 * Kills and pauses the consumer of a feed that copies a prefix into PostgreSQL, while a client writes and compacts.
 * Only `npm run test:nightly` runs it. QUORATE_RUNS sets the number of kills, which must be 3 or more.
 */
import { dirname, join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import type { Pool } from 'pg';
import { describe, expect, it, onTestFinished } from 'vitest';
import { revision } from '../../../../client/core/ids.ts';
import { createFeedCursors } from '../../../../client/integrations/fence/index.ts';
import { connect } from '../../../../client/index.ts';
import { seededRandom } from '../../../../server/lib/random.ts';
import { until } from '../../../harness/cluster.ts';
import { useMembers } from '../../../harness/etcd.ts';
import { type RunningProcess, startProcess } from '../../../harness/process.ts';
import { firstSeed, runs } from '../../../harness/seed.ts';
import { needsNightly } from '../../../harness/requirements.ts';
import { compileProgram } from '../../compile-program.ts';
import { useDatabase } from '../../integrations/fence/databases.ts';
import { openPool } from '../../integrations/fence/postgres-register.ts';
import { HistoryRecorder } from '../../api/watches/history-recorder.ts';
import { StoreHistory } from '../../api/watches/store-history.ts';
import { WATCHED, Workload } from '../../api/watches/workload.ts';
import { CREATE_COPY, type Delivery, readCopy, readDeliveries } from './postgres-copy.ts';

const KILLS = runs({ always: 0, nightly: 100 });
/**
 * Of five kills, the second follows a pause, the third precedes a forced resync, and the fourth hits that resync. The
 * fifth comes right after a commit in PostgreSQL, a moment that random kills rarely hit.
 */
const PERIOD = 5;
/** Keys that never change. With them a snapshot has three pages, so a kill can interrupt it. */
const STATIC_KEYS = 2_500;
const ACTIVE_MS_MAX = 600;
const WAIT_MS = 120_000;
const EVENTS: readonly Delivery['kind'][] = ['put', 'delete'];

/** Two consumer processes: the active one and a standby. */
class Consumers {
  readonly #running = new Set<RunningProcess>();
  readonly pool: Pool;
  readonly start: () => Promise<RunningProcess>;

  constructor(pool: Pool, start: () => Promise<RunningProcess>) {
    this.pool = pool;
    this.start = start;
  }

  /** Replaces a killed consumer, and returns the first consumer other than `paused` that delivers one of `kinds`. */
  async untilActive(kinds = EVENTS, paused?: RunningProcess): Promise<RunningProcess> {
    while (this.#running.size < 2) this.#running.add(await this.start());
    const before = await this.#lastDelivery();
    return until('a consumer to deliver', WAIT_MS, async () => {
      this.assertRunning();
      const last = await this.#lastDelivery();
      if (last === undefined || last.position === before?.position || !kinds.includes(last.kind)) return undefined;
      return [...this.#running].find((consumer) => consumer !== paused && consumer.pid === last.consumer);
    });
  }

  assertRunning(): void {
    for (const consumer of this.#running) {
      if (consumer.exit() !== undefined) throw new Error(`a consumer exited by itself:\n${consumer.logTail()}`);
    }
  }

  async kill(consumer: RunningProcess, signal: 'SIGKILL' | 'SIGUSR2' = 'SIGKILL'): Promise<void> {
    consumer.signal(signal);
    expect((await consumer.exited).signal, consumer.logTail()).toBe('SIGKILL');
    this.#running.delete(consumer);
  }

  async end(): Promise<void> {
    for (const consumer of this.#running) consumer.signal('SIGKILL');
    await Promise.all([...this.#running].map(({ exited }) => exited));
  }

  async #lastDelivery(): Promise<(Delivery & { readonly position: number }) | undefined> {
    return (await this.pool.query('SELECT * FROM deliveries ORDER BY position DESC LIMIT 1')).rows[0];
  }
}

function contentsAt(observer: HistoryRecorder, at: number): Record<string, string> {
  const contents = [...new StoreHistory(observer.events).contentsAt(at).values()];
  return Object.fromEntries(
    contents.filter(({ key }) => key.startsWith(WATCHED)).map(({ key, value }) => [key, value]),
  );
}

/** Checks that the events after each snapshot continue the store's history, without a gap or a repetition. */
function expectHistory(deliveries: readonly Delivery[], observer: HistoryRecorder): void {
  const history = observer.events.filter(({ kv }) => kv.key.startsWith(WATCHED));
  let next = -1;
  for (const { kind, revision, key } of deliveries) {
    if (kind === 'resync') next = -1;
    else if (kind === 'synced') next = history.findIndex((event) => event.revision.main > revision);
    else {
      const event = history[next];
      expect([kind, revision, key]).toEqual([event?.type, event?.revision.main, event?.kv.key]);
      next += 1;
    }
  }
}

describe.runIf(needsNightly())('a change feed that copies events into PostgreSQL', () => {
  const members = useMembers('quorate', 1);
  const port = useDatabase('postgres');

  it(`applies every event exactly once despite pauses, compactions and ${KILLS} process kills`, async () => {
    const seed = firstSeed();
    const random = seededRandom(seed);
    const { endpoint = '', logFile = '' } = members().members[0]?.spec ?? {};
    const pool = openPool(port());
    const client = await connect(endpoint, { timeout: WAIT_MS });
    const observer = await HistoryRecorder.start(endpoint);
    const workload = new Workload(client, seed);
    const args = [
      compileProgram(join(import.meta.dirname, 'feed-consumer-program.ts')),
      endpoint,
      WATCHED,
      `${port()}`,
    ];
    const consumers = new Consumers(pool, () =>
      startProcess({ command: process.execPath, args, logFile: join(dirname(logFile), 'consumers.log') }),
    );
    onTestFinished(async () => {
      observer.end();
      await Promise.all([consumers.end(), workload.stop()]);
      await Promise.all([client.close(), pool.end()]);
    });
    /** Returns the member's current revision, once the observer has recorded it. */
    const recordedRevision = async (): Promise<number> => {
      const { revision: current } = await client.kv.list(WATCHED);
      return until('the observer', WAIT_MS, async () => (observer.revision >= current ? current : undefined));
    };
    await createFeedCursors(pool);
    await pool.query(CREATE_COPY);
    await Promise.all(Array.from({ length: STATIC_KEYS }, (_, at) => client.kv.put(`${WATCHED}static/${at}`, `${at}`)));
    workload.start();

    const counts = { pauses: 0, compactions: 0, forcedResyncs: 0, killsInSnapshots: 0, killsBetweenCommits: 0 };
    let compacted = 0;
    for (let kill = 1; kill <= KILLS; kill += 1) {
      const hitsResync = kill % PERIOD === 4;
      let active = await consumers.untilActive(hitsResync ? ['resync', ...EVENTS] : EVENTS);
      if (kill % PERIOD === 2) {
        const paused = active;
        await delay(random.below(ACTIVE_MS_MAX));
        paused.signal('SIGSTOP');
        active = await consumers.untilActive(EVENTS, paused);
        paused.signal('SIGCONT');
        counts.pauses += 1;
      }
      if (!hitsResync) await delay(random.below(ACTIVE_MS_MAX));
      await consumers.kill(active, kill % PERIOD === 0 ? 'SIGUSR2' : 'SIGKILL');

      const { cursor, entries } = await readCopy(pool);
      const storedCursor = (await client.kv.get('feed/copy/cursor'))?.json() as { revision: number } | undefined;
      if (cursor === 0) counts.killsInSnapshots += 1;
      if (cursor > (storedCursor?.revision ?? 0)) counts.killsBetweenCommits += 1;
      // The standby waits for the dead consumer's lease to expire, so these writes are compacted before it reads them.
      const forcesResync = kill % PERIOD === 3;
      if (forcesResync) await workload.write(20);
      const current = await recordedRevision();
      const target = forcesResync ? current : cursor;
      if (target > compacted) {
        await client.kv.compact(revision((compacted = target)));
        counts.compactions += 1;
        counts.forcedResyncs += Number(forcesResync);
      }
      if (cursor > 0) expect(entries, `the table after kill ${kill}`).toEqual(contentsAt(observer, cursor));
    }

    await consumers.untilActive();
    await workload.stop();
    const last = await workload.last();
    const copy = await until('the last revision in PostgreSQL', WAIT_MS, async () => {
      consumers.assertRunning();
      const read = await readCopy(pool);
      return read.cursor >= last ? read.entries : undefined;
    });
    const stored: Record<string, string> = {};
    for await (const kv of client.kv.scan({ prefix: WATCHED })) stored[kv.key] = kv.text();
    expect(copy).toEqual(stored);

    await recordedRevision();
    expect(observer.violations()).toEqual([]);
    const repeated = "SELECT revision, key FROM deliveries WHERE key <> '' GROUP BY revision, key HAVING count(*) > 1";
    expect((await pool.query(repeated)).rows).toEqual([]);
    const deliveries = await readDeliveries(pool);
    expectHistory(deliveries, observer);
    const events = deliveries.filter(({ key }) => key !== '').length;
    const snapshots = deliveries.filter(({ kind }) => kind === 'synced').length;
    console.log(JSON.stringify({ seed, kills: KILLS, ...counts, snapshots, events }));
    expect(snapshots, 'a compaction beyond the cursor forces a snapshot').toBeGreaterThan(1);
    expect(snapshots, 'no other fault causes a snapshot').toBeLessThanOrEqual(1 + counts.forcedResyncs);
  });
});
