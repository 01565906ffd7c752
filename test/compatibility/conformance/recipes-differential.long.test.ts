/**
 * Sends the same Lock and Election calls to Quorate and etcd, and compares responses, errors and keys. The last suite
 * covers the intended differences: a repeated request with the same lease rewrites its key, and a waiter fails at once
 * when its key is deleted.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { Cluster, until } from '../../harness/cluster.ts';
import { type Program, requirePeer } from '../../harness/etcd.ts';
import { type LeaderKeyFields, RecipeClient, type PendingCall } from './recipe-client.ts';

const quietMs = 300;
const timeoutMs = 80_000;

/** A client of Quorate or etcd that records the responses. */
class RecordingClient extends RecipeClient {
  readonly recorded: string[] = [];
  readonly program: Program;

  constructor(program: Program, endpoint: string) {
    super(endpoint);
    this.program = program;
  }

  async record(answer: string | Promise<string> | PendingCall): Promise<string> {
    const words = typeof answer === 'string' || answer instanceof Promise ? await answer : await answer.result();
    this.recorded.push(words);
    return words;
  }

  /** Records whether a call is still blocked after a quiet period. */
  async recordPending(waiting: PendingCall): Promise<void> {
    await delay(quietMs);
    this.recorded.push(waiting.outcome ?? 'waits');
  }

  async recordStore(): Promise<void> {
    this.recorded.push(...(await this.store()));
  }

  /** Records a repeated call with the same lease. Only Quorate rewrites the key, so this method rewrites it in etcd. */
  async recordRepeat(waiting: PendingCall, key: string): Promise<void> {
    await this.recordWithoutRevision(waiting);
    if (this.program === 'etcd') await this.touch(key);
  }

  async recordWithoutRevision(waiting: PendingCall): Promise<void> {
    this.recorded.push((await waiting.result()).replace(/ @\d+$/, ''));
  }
}

type Scenario = (client: RecordingClient) => Promise<void>;

const locks: Readonly<Record<string, Scenario>> = {
  'key names and the order of waiters': async (client) => {
    for (const id of [171n, 2n, 3n]) await client.record(client.grant(id));
    await client.record(client.lock('lk', 171n));
    const second = client.lock('lk', 2n);
    await client.until(2);
    const third = client.lock('lk', 3n);
    await client.until(3);
    await client.recordPending(second);
    await client.recordStore();
    await client.record(client.unlock('lk/ab'));
    await client.record(second);
    await client.recordPending(third);
    await client.recordStore();
    await client.record(client.revoke(2n));
    await client.record(third);
    await client.record(client.unlock('lk/3'));
    await client.record(client.unlock('lk/3'));
    await client.recordStore();
  },
  'unusual lock names and lease IDs': async (client) => {
    for (const id of [-7n, 1n, -(2n ** 63n)]) await client.record(client.grant(id));
    for (const name of ['', 'a/b', '/', '\0', '\xff\xfe', 'x'.repeat(3_000)]) {
      await client.record(client.lock(name, -7n));
      await client.record(client.lock(`${name}+`, 1n));
    }
    await client.record(client.lock('min', -(2n ** 63n)));
    await client.recordStore();
  },
  'invalid requests': async (client) => {
    await client.record(client.lock('lk', 99n));
    await client.record(client.lock('lk', -1n));
    await client.record(client.unlock(''));
    await client.record(client.unlock('nobody'));
    await client.record(client.unlock('\0'));
    await client.record(client.grant(1n));
    await client.record(client.lock('x'.repeat(1_572_864), 1n));
    await client.recordStore();
  },
  'a canceled or timed-out waiter leaves the queue': async (client) => {
    for (const id of [1n, 2n, 3n, 4n]) await client.record(client.grant(id));
    await client.record(client.lock('lk', 1n));
    await client.record(client.lock('lk', 2n, 1_000));
    await client.until(1);
    const canceled = client.lock('lk', 3n);
    await client.until(2);
    const patient = client.lock('lk', 4n);
    await client.until(3);
    canceled.cancel();
    await client.record(canceled);
    await client.until(2);
    await client.recordStore();
    await client.record(client.unlock('lk/1'));
    await client.record(patient);
  },
  'lease ID 0, for which the server grants a lease': async (client) => {
    await client.record(client.lock('lk', 0n));
    await client.recordStore();
    const waiting = client.lock('lk', 0n);
    await client.until(2);
    waiting.cancel();
    await client.record(waiting);
    await client.until(1);
  },
  'queue keys written directly with Put': async (client) => {
    await client.record(client.grant(1n));
    await client.record(client.grant(2n));
    await client.record(client.put('lk/zzz', 'without a lease'));
    const waiting = client.lock('lk', 1n);
    await client.until(2);
    await client.recordPending(waiting);
    await client.record(client.put('lk/zzz', 'changed'));
    await client.recordPending(waiting);
    await client.record(client.remove('lk/zzz'));
    await client.record(waiting);
    await client.record(client.unlock('lk/1'));
    await client.record(client.put('lk/2', 'by hand'));
    await client.recordRepeat(client.lock('lk', 2n), 'lk/2');
    await client.recordStore();
  },
  'a repeated Lock with the same lease': async (client) => {
    await client.record(client.grant(1n));
    await client.record(client.grant(2n));
    await client.record(client.lock('lk', 1n));
    await client.recordRepeat(client.lock('lk', 1n), 'lk/1');
    await client.recordStore();
    const first = client.lock('lk', 2n);
    await client.until(2);
    const again = client.lock('lk', 2n);
    await client.recordPending(again);
    if (client.program === 'etcd') await client.touch('lk/2');
    await client.record(client.unlock('lk/1'));
    await client.record(first);
    await client.record(again);
  },
};

const leaderKey = (key: string, rev: bigint, lease: bigint): LeaderKeyFields => ({ key, rev, lease });

const elections: Readonly<Record<string, Scenario>> = {
  'campaign, proclaim, leader, resign': async (client) => {
    for (const id of [1n, 2n, 3n]) await client.record(client.grant(id));
    await client.record(client.leader('e'));
    await client.record(client.campaign('e', 1n, 'a'));
    await client.record(client.leader('e'));
    const second = client.campaign('e', 2n, 'b');
    await client.until(2);
    const third = client.campaign('e', 3n, '');
    await client.until(3);
    await client.recordPending(second);
    await client.record(client.proclaim(leaderKey('e/1', 2n, 1n), 'a2'));
    await client.record(client.leader('e'));
    await client.recordStore();
    await client.record(client.resign(leaderKey('e/1', 2n, 1n)));
    await client.record(second);
    await client.record(client.leader('e'));
    await client.recordPending(third);
    await client.record(client.revoke(2n));
    await client.record(third);
    await client.record(client.leader('e'));
    await client.record(client.resign(leaderKey('e/3', 4n, 3n)));
    await client.record(client.leader('e'));
    await client.recordStore();
  },
  'an invalid leader key': async (client) => {
    for (const id of [1n, 2n]) await client.record(client.grant(id));
    await client.record(client.proclaim(undefined, 'x'));
    await client.record(client.resign(undefined));
    await client.record(client.proclaim(leaderKey('', 1n, 1n), 'x'));
    await client.record(client.resign(leaderKey('', 1n, 1n)));
    await client.record(client.campaign('e', 99n, 'a'));
    await client.record(client.campaign('e', 1n, 'a'));
    for (const rev of [1n, 0n, -1n, 3n, 2n ** 63n - 1n]) {
      await client.record(client.proclaim(leaderKey('e/1', rev, 1n), 'wrong'));
      await client.record(client.resign(leaderKey('e/1', rev, 1n)));
    }
    await client.record(client.proclaim(leaderKey('e/other', 2n, 1n), 'wrong'));
    await client.record(client.proclaim(leaderKey('e/1', 2n, 99n), 'no such lease'));
    await client.record(client.proclaim(leaderKey('e/1', 3n, 99n), 'nor such a revision'));
    await client.recordStore();
    await client.record(client.proclaim(leaderKey('e/1', 2n, 2n), 'by another lease'));
    await client.recordStore();
    await client.record(client.proclaim(leaderKey('e/new', 0n, 1n), 'out of nothing'));
    await client.recordStore();
    await client.record(client.resign(leaderKey('e/1', 2n, 99n)));
    await client.record(client.resign(leaderKey('e/1', 2n, 1n)));
    await client.record(client.resign(leaderKey('e/1', 2n, 1n)));
    await client.record(client.proclaim(leaderKey('e/1', 2n, 1n), 'too late'));
    await client.recordStore();
  },
  'a leader key without a lease': async (client) => {
    await client.record(client.grant(1n));
    await client.record(client.campaign('e', 1n, 'a'));
    await client.record(client.proclaim(leaderKey('e/1', 2n, 0n), 'b'));
    await client.recordStore();
    await client.record(client.proclaim(leaderKey('e/1', 9n, 0n), 'c'));
    await client.record(client.resign(leaderKey('e/1', 2n, 0n)));
    await client.recordStore();
  },
  'a repeated Campaign with the same lease': async (client) => {
    await client.record(client.grant(1n));
    await client.record(client.campaign('e', 1n, 'a'));
    await client.recordRepeat(client.campaign('e', 1n, 'a'), 'e/1');
    await client.recordStore();
    // With a new value both servers write, but etcd returns the previous revision.
    await client.recordWithoutRevision(client.campaign('e', 1n, 'b'));
    await client.recordStore();
  },
  'lease ID 0, for which the server grants a lease': async (client) => {
    await client.record(client.campaign('e', 0n, 'a'));
    await client.recordStore();
    const waiting = client.campaign('e', 0n, 'b');
    await client.until(2);
    waiting.cancel();
    await client.record(waiting);
    await client.until(1);
  },
  'unusual names, oversized values, and a lock of the same name': async (client) => {
    for (const id of [1n, 2n]) await client.record(client.grant(id));
    for (const name of ['', '/', '\0\xff']) {
      await client.record(client.campaign(name, 1n, `\xff${name}`));
      await client.record(client.leader(name));
    }
    await client.record(client.campaign('large', 1n, 'x'.repeat(1_500_000)));
    await client.record(client.resign(leaderKey('large/1', 5n, 1n)));
    await client.record(client.campaign('big', 1n, 'x'.repeat(1_572_864)));
    await client.record(client.proclaim(leaderKey('big/1', 1n, 1n), 'x'.repeat(1_572_864)));
    await client.record(client.lock('both', 1n));
    await client.record(client.leader('both'));
    const waiting = client.campaign('both', 2n, 'b');
    await client.recordPending(waiting);
    await client.record(client.unlock('both/1'));
    await client.record(waiting);
    await client.recordStore();
  },
  'the responses of Observe': async (client) => {
    for (const id of [1n, 2n, 3n]) await client.record(client.grant(id));
    const early = client.observe('e');
    const nobody = client.observe('nobody');
    // Observers must ignore the leader of another election.
    await client.record(client.campaign('f', 3n, 'f'));
    await client.record(client.campaign('e', 1n, 'a'));
    const seen = async (count: number): Promise<void> => {
      await until('an observer', 20_000, async () => early.responses.length >= count || undefined);
    };
    await seen(1);
    const second = client.campaign('e', 2n, 'b');
    await client.until(3);
    await client.record(client.put('e/2', 'nobody listens to who waits', 2n));
    const firstLeaderKey = leaderKey('e/1', 3n, 1n);
    for (const [place, value] of ['a2', 'a3', '', 'a4'].entries()) {
      await client.record(client.proclaim(firstLeaderKey, value));
      await seen(2 + place);
    }
    const late = client.observe('e');
    await until('the late one', 20_000, async () => late.responses.length > 0 || undefined);
    await client.record(client.resign(firstLeaderKey));
    await client.record(second);
    await seen(6);
    await client.record(client.revoke(2n));
    await delay(quietMs);
    await client.record(client.campaign('e', 3n, 'c'));
    await seen(7);
    await until('the late one', 20_000, async () => late.responses.length >= 3 || undefined);
    for (const observer of [early, late, nobody]) observer.cancel();
    await delay(quietMs);
    client.recorded.push(...early.responses, ...late.responses, ...nobody.responses);
  },
};

async function run(program: Program, scenario: Scenario): Promise<readonly string[]> {
  const cluster = await Cluster.start({ program, size: 1 });
  const client = new RecordingClient(program, cluster.members[0]?.spec.endpoint ?? '');
  try {
    await scenario(client);
    return client.recorded;
  } finally {
    client.close();
    await cluster.end();
  }
}

describe.skipIf(!requirePeer('etcd', 'quorate'))(
  'the Lock and Election services return the same responses as etcd in the scenario',
  () => {
    it.each([
      ...Object.entries(locks).map(([name, scenario]) => [`locks: ${name}`, scenario] as const),
      ...Object.entries(elections).map(([name, scenario]) => [`elections: ${name}`, scenario] as const),
    ])('%s', { timeout: timeoutMs }, async (_, scenario) => {
      const [expected, actual] = await Promise.all([run('etcd', scenario), run('quorate', scenario)]);
      console.log(expected.map((line) => line.slice(0, 200)).join('\n'));
      expect(actual).toEqual(expected);
    });
  },
);

/** Each case also asserts etcd's behavior, so it fails if the difference disappears. */
const differences: Readonly<
  Record<string, readonly [scenario: Scenario, etcd: readonly string[], quorate: readonly string[]]>
> = {
  'fail a waiter as soon as its lease is revoked': [
    async (client) => {
      for (const id of [1n, 2n]) await client.grant(id);
      await client.lock('lk', 1n).result();
      const waiting = client.lock('lk', 2n);
      await client.until(2);
      await client.revoke(2n);
      await client.recordPending(waiting);
      await client.unlock('lk/1');
      await client.record(waiting);
      await client.recordStore();
    },
    // etcd reports the lost lease only when the lock is released.
    ['waits', 'code 2: mutex: session is expired'],
    ['code 2: mutex: session is expired', 'code 2: mutex: session is expired'],
  ],
  'fail a candidate as soon as its key is deleted': [
    async (client) => {
      for (const id of [1n, 2n]) await client.grant(id);
      await client.campaign('e', 1n, 'a').result();
      const waiting = client.campaign('e', 2n, 'b');
      await client.until(2);
      await client.remove('e/2');
      await client.recordPending(waiting);
      await client.revoke(1n);
      await client.record(waiting);
      await client.recordStore();
    },
    ['waits', 'elected e e/2 rev 3 lease 2 @3'],
    ['code 2: mutex: session is expired', 'code 2: mutex: session is expired'],
  ],
  'rewrite the key on a repeated Lock with the same lease': [
    async (client) => {
      await client.grant(1n);
      await client.record(client.lock('lk', 1n));
      await client.record(client.lock('lk', 1n));
      await client.recordStore();
    },
    ['locked lk/1 @2', 'locked lk/1 @2', 'lk/1= created 2 mod 2 version 1 lease 1'],
    ['locked lk/1 @2', 'locked lk/1 @3', 'lk/1= created 2 mod 3 version 2 lease 1'],
  ],
};

describe.skipIf(!requirePeer('etcd', 'quorate'))(
  'the Lock and Election services intentionally differ from etcd in the scenario',
  () => {
    it.each(Object.entries(differences))('%s', { timeout: timeoutMs }, async (_, [scenario, etcd, quorate]) => {
      const [expected, actual] = await Promise.all([run('etcd', scenario), run('quorate', scenario)]);
      expect(expected).toEqual(etcd);
      expect(actual).toEqual(quorate);
    });
  },
);
