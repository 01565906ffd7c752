/**
 * lock() and election() of the etcd3 package from npm against three members whose leader is killed. QUORATE_TARGET=etcd
 * runs the same against etcd.
 */
import { setTimeout as delay } from 'node:timers/promises';
import {
  type Campaign,
  Etcd3,
  EtcdLeaseInvalidError,
  EtcdLockFailedError,
  type ElectionObserver,
  type Lock,
} from 'etcd3';
import { describe, expect, it, onTestFinished } from 'vitest';
import { type Cluster, type ClusterMember, until, withCluster } from '../../harness/cluster.ts';
import { requirePeer, targetProgram } from '../../harness/etcd.ts';

const ttlSeconds = 4;
const waitTimeoutMs = 25_000;
const timeoutMs = 90_000;

/** Connects to all members. Each client starts at a different member. */
function connect(cluster: Cluster, place: number): Etcd3 {
  const { members } = cluster;
  const order = [...members.slice(place % members.length), ...members.slice(0, place % members.length)];
  const client = new Etcd3({
    hosts: order.map(({ spec }) => `http://${spec.endpoint}`),
    defaultCallOptions: (call) => (call.isStream ? {} : { deadline: Date.now() + 10_000 }),
  });
  onTestFinished(() => client.close());
  return client;
}

async function killLeader(cluster: Cluster): Promise<ClusterMember> {
  const { leader } = await cluster.untilLeadership();
  leader.kill();
  await leader.exited();
  return leader;
}

/** Retries an idempotent call through elections and dead hosts. */
async function untilDone<T>(request: () => PromiseLike<T>): Promise<T> {
  const deadline = performance.now() + waitTimeoutMs;
  for (;;) {
    try {
      return await request();
    } catch (error) {
      if (error instanceof EtcdLockFailedError || performance.now() > deadline) throw error;
      await delay(50);
    }
  }
}

describe.skipIf(!requirePeer(targetProgram))(`lock() of the npm client etcd3 (server: ${targetProgram})`, () => {
  it('stays held across a leader crash, and has one holder at a time', { timeout: timeoutMs }, async () => {
    await withCluster({ program: targetProgram }, async (cluster) => {
      const clients = [0, 1, 2].map((place) => connect(cluster, place));
      const lockOf = (place: number): Lock => clients[place]?.lock('l').ttl(ttlSeconds) ?? expect.fail('no client');
      const isTaken = async (place: number): Promise<void> => {
        await expect(untilDone(() => lockOf(place).acquire())).rejects.toThrow(EtcdLockFailedError);
      };
      const first = lockOf(0);
      await first.acquire();
      await isTaken(1);
      const dead = await killLeader(cluster);
      await isTaken(1);
      await delay((ttlSeconds + 2) * 1000);
      await isTaken(2);
      await untilDone(() => first.release());
      const second = lockOf(1);
      await untilDone(() => second.acquire());
      await isTaken(0);

      await dead.start();
      await cluster.untilSettled();
      await killLeader(cluster);
      // Revoking the lease releases the lock.
      const lost = (await second.leaseId()) ?? expect.fail('no lease');
      await untilDone(async () => {
        const revoked = clients[0]?.leaseClient.leaseRevoke({ ID: lost });
        // An earlier attempt may have succeeded without a response.
        await revoked?.catch((error: unknown) => error instanceof EtcdLeaseInvalidError || Promise.reject(error));
      });
      const third = lockOf(2);
      await untilDone(() => third.acquire());
      await isTaken(0);
      await untilDone(() => third.release());
    });
  });
});

/** Records `change` events without consecutive duplicates, which etcd3 emits after a reconnect. */
function leadersOf(observer: ElectionObserver): readonly string[] {
  const observed: string[] = [];
  const record = (leader: string | undefined): void => {
    if (leader !== undefined && observed.at(-1) !== leader) observed.push(leader);
  };
  record(observer.leader());
  observer.on('change', record);
  return observed;
}

describe.skipIf(!requirePeer(targetProgram))(`election() of the npm client etcd3 (server: ${targetProgram})`, () => {
  it('elects one leader at a time, and notifies observers of each leader', { timeout: timeoutMs }, async () => {
    await withCluster({ program: targetProgram }, async (cluster) => {
      const electionOf = (place: number) => connect(cluster, place).election('e', ttlSeconds);
      const elected: string[] = [];
      const campaigns: Campaign[] = [];
      const errors: unknown[] = [];
      const startCampaign = async (value: string, place: number): Promise<Campaign> => {
        const election = electionOf(place);
        const campaign = election.campaign(value);
        campaign.on('elected', () => elected.push(value));
        campaign.on('error', (error: unknown) => errors.push(error));
        campaigns.push(campaign);
        await until('a candidate', waitTimeoutMs, async () => {
          const { kvs } = await connect(cluster, 0).namespace('election/e/').getAll().exec();
          return kvs.length === campaigns.length || undefined;
        });
        return campaign;
      };
      const first = await startCampaign('a', 0);
      /** The winner may be notified after the observers. */
      const won = (value: string): Promise<unknown> =>
        until(value, waitTimeoutMs, async () => elected.includes(value) || undefined);
      await won('a');
      const second = await startCampaign('b', 1);
      const third = await startCampaign('c', 2);
      const observers = await Promise.all([1, 2].map((place) => electionOf(place).observe()));
      const observed = observers.map(leadersOf);
      const untilObserved = (leader: string): Promise<unknown> =>
        until(leader, waitTimeoutMs, async () => observed.every((each) => each.at(-1) === leader) || undefined);
      await untilObserved('a');

      const dead = await killLeader(cluster);
      await cluster.untilLeadership();
      await untilDone(() => first.proclaim('a2'));
      await untilObserved('a2');
      await delay((ttlSeconds + 2) * 1000);
      expect(elected).toEqual(['a']);
      await untilDone(() => first.resign());
      await untilObserved('b');
      await won('b');
      expect(elected).toEqual(['a', 'b']);
      await dead.start();
      await cluster.untilSettled();
      await killLeader(cluster);
      await untilDone(() => second.resign());
      await untilObserved('c');
      await won('c');
      expect(elected).toEqual(['a', 'b', 'c']);
      expect(await untilDone(() => electionOf(0).leader())).toBe('c');
      expect(errors).toEqual([]);
      for (const observer of observers) await observer.cancel();
      await untilDone(() => third.resign());
      expect(observed).toEqual([
        ['a', 'a2', 'b', 'c'],
        ['a', 'a2', 'b', 'c'],
      ]);
    });
  });
});
