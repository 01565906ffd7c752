/** Counts the writes that one cron run costs for any number of instances. Virtual time makes the counts exact. */
import { tracingChannel } from 'node:diagnostics_channel';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { Client } from '../../../../client/index.ts';
import { clusterCron } from '../../../../client/cron-index.ts';
import { runs } from '../../../harness/seed.ts';
import type { TestCluster } from '../../../../testing/index.ts';
import { startCluster } from '../../fixture.ts';
import { advanceExactly } from '../../fixture-internals.ts';

const MINUTE_MS = 60_000;
const TIMEZONE = 'UTC';
const MANY = runs({ always: 50, nightly: 200 });

/** The requests of all clients that become Raft log entries, including those rejected when applied. */
const writes: string[] = [];
const note = (message: unknown): void => {
  const { kind, isWrite } = message as { readonly kind: string; readonly isWrite: boolean };
  if (isWrite) writes.push(kind);
};

beforeAll(() => {
  tracingChannel('quorate:request').start.subscribe(note);
});
afterAll(() => {
  tracingChannel('quorate:request').start.unsubscribe(note);
});

/** A group of instances that run one schedule, which is due every minute. */
class InstanceGroup {
  readonly clients: Client[] = [];
  readonly runners: Client[] = [];
  #ticks: ((key: string) => Promise<void>)[] = [];
  readonly cluster: TestCluster;

  constructor(cluster: TestCluster) {
    this.cluster = cluster;
  }

  async start(product: 'clusterCron' | 'client.cron', count: number): Promise<void> {
    for (let number = 1; number <= count; number += 1) {
      const client = await this.cluster.connect(`instance ${number}`);
      this.clients.push(client);
      const job = (): void => void this.runners.push(client);
      if (product === 'clusterCron') await this.#coordinate(client, job);
      else await client.cron('job', { rule: '* * * * *', timezone: TIMEZONE }, job);
    }
  }

  /** Advances to the next scheduled time and returns the kinds of the writes that it caused. */
  async nextSlot(): Promise<readonly string[]> {
    const { cluster } = this;
    await advanceExactly(cluster, MINUTE_MS - (cluster.now % MINUTE_MS));
    writes.length = 0;
    const key = `job:${new Date(cluster.now).toISOString()}`;
    await this.cluster.advanceUntil(Promise.all(this.#ticks.map((tick) => tick(key))));
    await cluster.advance(MINUTE_MS / 2);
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

describe.each(['clusterCron', 'client.cron'] as const)('one cron job run scheduled by %s', (product) => {
  it.each([1, 10, MANY])('costs six writes, whatever the number of instances (%d)', async (count) => {
    const group = new InstanceGroup(await startCluster({ members: 3 }));
    await group.start(product, count);
    await group.nextSlot();
    for (let slot = 2; slot <= 3; slot += 1) {
      const kinds = ['grantAcquire', 'grantRelease', 'leaseGrant', 'leaseRevoke', 'txn', 'txn'];
      expect(await group.nextSlot()).toEqual(kinds);
      expect(group.runners).toHaveLength(slot);
    }
  });

  it('costs fewer than 20 transactions when many instances compete for it in a failover', async () => {
    const group = new InstanceGroup(await startCluster({ members: 3 }));
    await group.start(product, MANY);
    await group.nextSlot();
    const { cluster, runners } = group;
    await cluster.advanceUntil(runners[0]?.close() ?? Promise.reject(new Error('nobody has run')));
    const kinds = await group.nextSlot();
    expect(runners).toHaveLength(2);
    expect(kinds.filter((kind) => kind === 'txn').length).toBeLessThan(20);
  });
});
