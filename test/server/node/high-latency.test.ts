import { afterEach, describe, expect, it } from 'vitest';
import { NodeCluster, type RunningMember } from './node-cluster.ts';
import { get, put } from './requests.ts';

let cluster: NodeCluster;
afterEach(() => expect(cluster.fatals).toEqual([]));

/** Returns a follower in a cluster with high latency that is still within the election timeout. */
async function highLatencyFollower(): Promise<RunningMember> {
  cluster = new NodeCluster(3);
  cluster.network = () => [140];
  await cluster.startAll();
  await cluster.untilLeader();
  await cluster.quiet();
  const [follower] = cluster.followers();
  if (follower === undefined) throw new Error('no follower');
  return follower;
}

describe('a follower with 140 ms of network latency', () => {
  it('serves linearizable reads', async () => {
    const follower = await highLatencyFollower();
    await cluster.run(follower.kv.put(put('k', 'v')));
    const { kvs } = await cluster.run(follower.kv.range(get('k')));
    expect(kvs.map(({ value }) => value)).toEqual(['v']);
  });

  it('renews leases', async () => {
    const follower = await highLatencyFollower();
    const { id } = await cluster.run(follower.leases.grant({ id: 0n, ttl: 60n }));
    expect(await cluster.run(follower.leases.keepAlive(id))).toMatchObject({ ttl: 60n });
  });
});
