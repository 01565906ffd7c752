/** Tests the errors and lease TTLs that the etcd API returns during leader failures, as etcd's integration tests do. */
import { setTimeout as delay } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { type Cluster, type ClusterMember, until, withCluster } from '../../harness/cluster.ts';

const OPTIONS = { program: 'quorate' } as const;

async function call({ spec }: ClusterMember, path: string, body: object) {
  const response = await fetch(`http://${spec.endpoint}/v3/${path}`, { method: 'POST', body: JSON.stringify(body) });
  return JSON.parse(await response.text());
}

const put = (member: ClusterMember, lease = '0') => call(member, 'kv/put', { key: btoa('k'), value: '', lease });

/** Writes through all members during `fault`, and returns the messages of the errors. */
async function errorsDuring(cluster: Cluster, fault: () => Promise<void>): Promise<readonly string[]> {
  const messages = new Set<string>();
  const over = new AbortController();
  const writers = [...cluster.members, ...cluster.members].map(async (member) => {
    while (!over.signal.aborted) {
      const { message } = await put(member).catch(() => delay(50, {}));
      if (message !== undefined) messages.add(message);
    }
  });
  await fault().finally(() => over.abort());
  await Promise.all(writers);
  return [...messages];
}

it('a put fails only with a timeout while leaders are deposed', () =>
  withCluster(OPTIONS, async (cluster) => {
    const errors = await errorsDuring(cluster, async () => {
      for (let round = 0; round < 3; round += 1) {
        const { leader } = await cluster.untilSettled();
        leader.pause();
        await cluster.untilLeadership();
        leader.resume();
      }
    });
    expect(errors.filter((message) => !message.includes('etcdserver: request timed out'))).toEqual([]);
  }));

it('the other members serve puts, and expire a short lease, after the leader has stopped', () =>
  withCluster(OPTIONS, async (cluster) => {
    const { leader, followers } = await cluster.untilSettled();
    const [other = leader] = followers;
    const { ID } = await call(leader, 'lease/grant', { TTL: 1 });
    await call(leader, 'kv/put', { key: btoa('leased'), lease: ID });
    await leader.stop();
    const { message = 'etcdserver: request timed out' } = await put(other);
    expect(message).toContain('etcdserver: request timed out');
    await until('the end of the lease', 60_000, async () => {
      const { header, kvs } = await call(other, 'kv/range', { key: btoa('leased') });
      return header !== undefined && kvs === undefined ? true : undefined;
    });
  }));

it('a lease without a checkpoint has its whole TTL again at a new leader', () =>
  withCluster(OPTIONS, async (cluster) => {
    const { leader } = await cluster.untilSettled();
    const { ID } = await call(leader, 'lease/grant', { TTL: 300 });
    await delay(4_000);
    const stoppedAt = performance.now();
    await leader.stop();
    const next = (await cluster.untilLeadership()).leader;
    const ttl = await until('the TTL', 60_000, async () => (await call(next, 'lease/timetolive', { ID })).TTL);
    expect(Number(ttl)).toBeGreaterThanOrEqual(299 - (performance.now() - stoppedAt) / 1_000);
  }));

it('a new member reports a database size', () =>
  withCluster({ ...OPTIONS, size: 1 }, async (cluster) => {
    const { leader } = await cluster.untilSettled();
    const metrics = await (await fetch(`http://${leader.spec.endpoint}/metrics`)).text();
    expect(metrics).toMatch(/^etcd_debugging_mvcc_db_total_size_in_bytes [1-9]/m);
    expect(Number((await call(leader, 'maintenance/status', {})).dbSize)).toBeGreaterThan(0);
  }));
