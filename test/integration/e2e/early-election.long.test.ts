/** Leader changes of real processes that must not wait for the election timeout, which is 50 s here. */
import { describe, expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../client/index.ts';
import { type Cluster, withCluster } from '../../harness/cluster.ts';
import { quorateMain, requirePeer } from '../../harness/etcd.ts';
import { FaultProxy } from '../../harness/fault-proxy.ts';
import { EtcdctlProcess } from '../../compatibility/conformance/etcdctl-process.ts';
import { buildRelease, needsHistory, PREVIOUS_RELEASE } from '../../compatibility/released/old-release.ts';

const SLOW_ELECTION = '--election-timeout=50000';
/** A competing candidate can depose the first leader at once. The next election then takes up to two timeouts. */
const SLOW_CLUSTER = { program: 'quorate', extraArgs: [SLOW_ELECTION], bootstrapTimeoutMs: 240_000 } as const;
const BEFORE_ELECTION = { timeout: 30_000 };

async function clientOf({ members }: Cluster) {
  const client = await connect(members.map(({ spec }) => spec.endpoint));
  onTestFinished(() => client.close({ timeout: 0 }));
  return client;
}

describe.runIf(requirePeer('quorate'))('an early election (without waiting for the election timeout)', () => {
  it.each(['builtin', 'grpc-js'])(
    "starts whenever the leader's process is killed (--grpc-server=%s)",
    async (server) => {
      await withCluster({ ...SLOW_CLUSTER, extraArgs: [SLOW_ELECTION, `--grpc-server=${server}`] }, async (cluster) => {
        const client = await clientOf(cluster);
        for (let round = 1; round <= 2; round += 1) {
          const { leader, followers } = await cluster.untilSettled();
          leader.kill();
          await client.kv.put('key', 'value', BEFORE_ELECTION);
          expect(followers).toContain((await cluster.untilLeadership()).leader);
          await leader.exited();
          await leader.start();
        }
        expect((await client.kv.get('key'))?.version).toBe(2);
      });
    },
  );

  it('starts when the leader is killed, but not when only proxies between the members fail', async () => {
    const proxies: FaultProxy[] = [];
    const forPeers = async (endpoint: string) => {
      const proxy = await FaultProxy.start(endpoint);
      onTestFinished(() => proxy.refuse());
      proxies.push(proxy);
      return proxy.endpoint;
    };
    await withCluster({ ...SLOW_CLUSTER, detours: { forPeers } }, async (cluster) => {
      const client = await clientOf(cluster);
      const { leader, followers, term } = await cluster.untilSettled();
      const proxyOf = (member: unknown) => proxies[cluster.members.findIndex((one) => one === member)] as FaultProxy;
      const expectSameLeader = async () => {
        await leader.client.put('key', 'value', BEFORE_ELECTION.timeout);
        expect((await cluster.untilSettled()).term).toBe(term);
      };

      for (const proxy of proxies) proxy.cut();
      await expectSameLeader();

      // The leader's port refuses both followers, and the first follower also loses the leader's connections.
      const failing = [proxyOf(leader), proxyOf(followers[0])];
      for (const proxy of failing) await proxy.refuse();
      await expect.poll(async () => (await followers[0]?.status())?.leader).toBe(0n);
      expect((await followers[1]?.status())?.leader).not.toBe(0n);
      for (const proxy of failing) await proxy.listen();
      await expectSameLeader();

      leader.kill();
      await client.kv.put('key', 'value', BEFORE_ELECTION);
    });
  });

  it.runIf(requirePeer('etcdctl'))(
    'accepts an etcdctl watch, which requires a leader, before it has a winner',
    async () => {
      await withCluster(SLOW_CLUSTER, async (cluster) => {
        await (await clientOf(cluster)).kv.put('key', 'value', BEFORE_ELECTION);
        const { leader, followers } = await cluster.untilSettled();
        followers[1]?.kill();
        leader.kill();
        await expect.poll(async () => (await followers[0]?.status())?.leader).toBe(0n);
        const watch = EtcdctlProcess.start([followers[0]?.spec.endpoint ?? ''], ['watch', 'key', '--rev', '1']);
        await expect.poll(() => watch.lines.length === 3 || watch.exit !== undefined).toBe(true);
        expect(watch.lines, watch.errors).toEqual(['PUT', 'key', 'value']);
      });
    },
  );

  it.runIf(needsHistory())(
    'replaces a killed leader of the previous release, which rejoins as a follower',
    async () => {
      const main = await buildRelease(PREVIOUS_RELEASE);
      await withCluster({ ...SLOW_CLUSTER, main }, async (cluster) => {
        const { leader, followers } = await cluster.untilSettled();
        for (const member of followers) {
          await member.stop();
          await member.start(quorateMain);
          await cluster.untilSettled();
        }
        const client = await clientOf(cluster);
        leader.kill();
        await client.kv.put('key', 'value', BEFORE_ELECTION);
        await leader.exited();
        await leader.start();
        expect((await cluster.untilSettled()).followers).toContain(leader);
      });
    },
  );
});
