/** Counts the writes that one cron run costs for any number of instances. Virtual time makes the counts exact. */
import { tracingChannel } from 'node:diagnostics_channel';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { Client } from '../../../../client/index.js';
import { clusterCron } from '../../../../client/cron-index.js';
import { loadParser } from '../../../../client/recipes/cron/rule-parser.js';
import { seededRandom } from '../../../../server/lib/random.js';
import { SdkCluster, SLOW_TICKS } from '../../sdk-cluster.js';
import { runs } from '../../../harness/seed.js';

const MINUTE_MS = 60_000;
const TIMEZONE = 'UTC';
const MANY = runs({ always: 50, exploring: 200 });

/** The requests of all clients that become Raft log entries, including those rejected when applied. */
const writes: string[] = [];
const note = (message: unknown): void => {
  const { kind, isWrite } = message as { readonly kind: string; readonly isWrite: boolean };
  if (isWrite) writes.push(kind);
};

beforeAll(async () => {
  tracingChannel('quorate:request').start.subscribe(note);
  // Preload node-cron, because the import takes real time and the virtual clock would not wait for it.
  await loadParser();
});
afterAll(() => {
  tracingChannel('quorate:request').start.unsubscribe(note);
});

/** A group of instances that run one schedule, which is due every minute. */
class InstanceGroup {
  readonly cluster = new SdkCluster(3, SLOW_TICKS);
  readonly clients: Client[] = [];
  readonly runners: Client[] = [];
  #ticks: ((key: string) => Promise<void>)[] = [];

  async start(product: 'clusterCron' | 'client.cron', count: number): Promise<void> {
    await this.cluster.startAll();
    for (let seed = 1; seed <= count; seed += 1) {
      const client = await this.cluster.connect({ random: seededRandom(seed) });
      this.clients.push(client);
      const job = (): void => void this.runners.push(client);
      if (product === 'clusterCron') await this.#coordinate(client, job);
      else await this.cluster.run(client.cron('job', { rule: '* * * * *', timezone: TIMEZONE }, job));
    }
  }

  /** Advances to the next scheduled time and returns the kinds of the writes that it caused. */
  async nextSlot(): Promise<readonly string[]> {
    const { clock } = this.cluster;
    await clock.advance(MINUTE_MS - (clock.now() % MINUTE_MS));
    writes.length = 0;
    const key = `job:${new Date(clock.wallTime()).toISOString()}`;
    await this.cluster.run(Promise.all(this.#ticks.map((tick) => tick(key))));
    await clock.advance(MINUTE_MS / 2);
    return writes.toSorted();
  }

  /** Calls the run coordinator in place of `node-cron`, whose timers use the real clock. */
  async #coordinate(client: Client, job: () => void): Promise<void> {
    const { runCoordinator } = await clusterCron(client, { name: 'job', timezone: TIMEZONE });
    this.#ticks.push(async (key) => {
      if (!(await runCoordinator.shouldRun(key, Infinity))) return;
      job();
      runCoordinator.onComplete(key);
    });
  }
}

describe.each(['clusterCron', 'client.cron'] as const)('a run of %s', (product) => {
  it.each([1, 10, MANY])('takes six writes with %d instances', async (count) => {
    const group = new InstanceGroup();
    await group.start(product, count);
    await group.nextSlot();
    for (let slot = 2; slot <= 3; slot += 1) {
      const kinds = ['grantAcquire', 'grantRelease', 'leaseGrant', 'leaseRevoke', 'txn', 'txn'];
      expect(await group.nextSlot()).toEqual(kinds);
      expect(group.runners).toHaveLength(slot);
    }
  });

  it('causes fewer than 20 transactions among many instances after the previous runner has closed', async () => {
    const group = new InstanceGroup();
    await group.start(product, MANY);
    await group.nextSlot();
    const { cluster, runners } = group;
    await cluster.run(runners[0]?.close() ?? Promise.reject(new Error('nobody has run')));
    const kinds = await group.nextSlot();
    expect(runners).toHaveLength(2);
    expect(kinds.filter((kind) => kind === 'txn').length).toBeLessThan(20);
  });
});
