/**
 * Tests the Lock and Election services on three members while leaders are killed. Waiters on a surviving member keep
 * waiting, waiters from the dead member regain their position elsewhere, and observers see every elected leader in
 * order. QUORATE_TARGET=etcd runs only the elections against etcd, whose lock waiters can fail on a leader change.
 */
import { describe, expect, it, onTestFinished } from 'vitest';
import { type Cluster, type ClusterMember, until, withCluster } from '../../harness/cluster.ts';
import { requirePeer, targetProgram } from '../../harness/etcd.ts';
import { RecipeClient, type PendingCall } from './recipe-client.ts';

const timeoutMs = 90_000;
const waitTimeoutMs = 25_000;
/** The deadline of blocking calls, which outlasts the rest of the test. */
const waitMs = 80_000;

function clientOf({ spec }: ClusterMember): RecipeClient {
  const client = new RecipeClient(spec.endpoint);
  onTestFinished(() => client.close());
  return client;
}

/** etcd's Lock and Election services return code 2 (UNKNOWN) for every error. */
const passing = /^code (4|14):|request timed out|leader changed/;

/** Returns the response without its revision. Retries after a lost leader or connection. */
function untilDone(ask: () => Promise<string>): Promise<string> {
  return until('an answer', waitTimeoutMs, async () => {
    const answer = await ask();
    return passing.test(answer) ? undefined : answer.replace(/ @\d+$/, '');
  });
}

const outcomeOf = ({ outcome }: PendingCall): string | undefined => outcome?.replace(/ @\d+$/, '');

async function resultOf(waiting: PendingCall): Promise<string | undefined> {
  await waiting.result();
  return outcomeOf(waiting);
}

async function connectClients(cluster: Cluster) {
  const { leader, followers } = await cluster.untilSettled();
  const [one, other] = followers;
  if (one === undefined || other === undefined) throw new Error('three members are needed');
  return { leader, one: clientOf(one), other: clientOf(other), atLeader: clientOf(leader) };
}

describe.skipIf(!requirePeer(targetProgram))(`the Lock and Election services of ${targetProgram}`, () => {
  it.skipIf(targetProgram === 'etcd')(
    'grant a lock in arrival order while the Raft leader is killed',
    { timeout: timeoutMs },
    async () => {
      await withCluster({ program: targetProgram }, async (cluster) => {
        const { leader, one, other, atLeader } = await connectClients(cluster);
        for (const id of [1n, 2n, 3n, 4n]) expect(await one.grant(id)).toMatch(/^granted/);
        expect(await resultOf(atLeader.lock('l', 1n))).toBe('locked l/1');
        const second = one.lock('l', 2n, waitMs);
        await other.until(2);
        const lost = atLeader.lock('l', 3n, waitMs);
        await other.until(3);
        const fourth = other.lock('l', 4n, waitMs);
        await one.until(4);

        leader.kill();
        // The cluster has no leader at this point.
        expect(await untilDone(() => other.unlock('l/1'))).toBe('unlocked');
        expect(await resultOf(second)).toBe('locked l/2');
        expect(await lost.result()).toMatch(/^code 14/);
        // The waiter keeps its position ahead of the fourth.
        const third = one.lock('l', 3n, waitMs);
        expect([outcomeOf(third), outcomeOf(fourth)]).toEqual([undefined, undefined]);
        expect(await untilDone(() => one.unlock('l/2'))).toBe('unlocked');
        expect(await resultOf(third)).toBe('locked l/3');
        expect(outcomeOf(fourth)).toBeUndefined();

        await leader.exited();
        await leader.start();
        const settled = await cluster.untilSettled();
        settled.leader.kill();
        const [alive] = settled.followers;
        if (alive === undefined) throw new Error('no follower');
        const retryClient = clientOf(alive);
        expect(await untilDone(() => retryClient.revoke(3n))).toMatch(/^revoked|requested lease not found/);
        // The waiter keeps its position even if it was connected to the killed member.
        expect(await untilDone(() => retryClient.lock('l', 4n, waitMs).result())).toBe('locked l/4');
        expect((await retryClient.store()).map((key) => key.split('=')[0])).toEqual(['l/4']);
      });
    },
  );

  it('elect one leader at a time, and notify observers of each leader', { timeout: timeoutMs }, async () => {
    await withCluster({ program: targetProgram }, async (cluster) => {
      const { leader, one, other, atLeader } = await connectClients(cluster);
      for (const id of [1n, 2n, 3n]) expect(await one.grant(id)).toMatch(/^granted/);
      const observers = [one.observe('e'), other.observe('e')];
      const responses = (): readonly (readonly string[])[] =>
        observers.map((observer) => observer.responses.map((line) => line.replace(/ created.*/, '')));
      const untilObserved = (leading: string): Promise<unknown> =>
        until(leading, waitTimeoutMs, async () => responses().every((each) => each.at(-1) === leading) || undefined);
      const first = await resultOf(atLeader.campaign('e', 1n, 'a'));
      const proof = { key: 'e/1', rev: BigInt(/rev (\d+)/.exec(first ?? '')?.[1] ?? 0), lease: 1n };
      expect(first).toBe(`elected e e/1 rev ${proof.rev} lease 1`);
      await untilObserved('e/1=a');
      const second = one.campaign('e', 2n, 'b', waitMs);
      await other.until(2);
      const third = other.campaign('e', 3n, 'c', waitMs);
      await one.until(3);

      leader.kill();
      expect(await untilDone(() => other.proclaim(proof, 'a2'))).toBe('proclaimed');
      await untilObserved('e/1=a2');
      expect([outcomeOf(second), outcomeOf(third)]).toEqual([undefined, undefined]);
      expect(await untilDone(() => one.resign(proof))).toBe('resigned');
      expect(await resultOf(second)).toMatch(/^elected e e\/2 /);
      await untilObserved('e/2=b');
      expect(await untilDone(() => other.proclaim(proof, 'too late'))).toBe('code 2: election: not leader');
      expect(outcomeOf(third)).toBeUndefined();
      expect(await untilDone(() => one.revoke(2n))).toMatch(/^revoked|requested lease not found/);
      expect(await resultOf(third)).toMatch(/^elected e e\/3 /);
      await untilObserved('e/3=c');
      expect(responses()).toEqual(observers.map(() => ['e/1=a', 'e/1=a2', 'e/2=b', 'e/3=c']));
    });
  });
});
