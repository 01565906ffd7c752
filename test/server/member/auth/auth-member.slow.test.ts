/** Tests authentication on a cluster: permissions on every member, and how long a login stays valid. */
import { afterEach, describe, expect, it } from 'vitest';
import type { QuorateError } from '../../../../server/lib/quorate-error.ts';
import type { Credentials } from '../../../../server/member/auth/auth-member.ts';
import { ConsoleLogins } from '../../../../server/member/auth/console-logins.ts';
import { TokenSharing } from '../../../../server/member/auth/token-sharing.ts';
import { Tokens } from '../../../../server/member/auth/tokens.ts';
import { LargeResponses } from '../../../../server/rpc/watch/large-responses.ts';
import { nodeSecrets } from '../../../../server/secrets/node-secrets.ts';
import { type Caller, NOBODY } from '../../../../server/state/model/caller.ts';
import type { AuthChange } from '../../../../server/state/model/command.ts';
import { keyQuery } from '../../../../server/state/key-query.ts';
import { codeOf } from '../../../harness/error-codes.ts';
import { NodeCluster, type RunningMember } from '../../node/node-cluster.ts';
import { put, txn } from '../../node/requests.ts';
import { acquire } from '../../state/grant-commands.ts';
import { StallingClient } from '../watch/small-heap.ts';

let cluster: NodeCluster;
afterEach(() => expect(cluster.fatals).toEqual([]));

const withToken = (token: string): Credentials => ({ token, certificateName: () => undefined, address: () => 'h:1' });

async function login(member: RunningMember, name: string, password = `${name}'s`): Promise<Caller> {
  const { token } = await cluster.run(member.auth.authenticate({ name, password, address: 'h:1' }));
  return member.auth.callerOf(withToken(token));
}

/** Starts a cluster with the users root and alice. Alice may read and write keys with the prefix `a`. */
async function startCluster(size = 3): Promise<{ leader: RunningMember; follower: RunningMember; root: Caller }> {
  cluster = new NodeCluster(size);
  await cluster.startAll();
  const leader = await cluster.untilLeader();
  const changes: readonly AuthChange[] = [
    { kind: 'grantRole', user: 'root', role: 'root' },
    { kind: 'addRole', name: 'as' },
    { kind: 'grantPermission', role: 'as', permission: { key: 'a', rangeEnd: 'b', right: 'readWrite' } },
    { kind: 'grantRole', user: 'alice', role: 'as' },
  ];
  for (const name of ['root', 'alice', 'bob']) {
    await cluster.run(leader.auth.changePassword({ kind: 'addUser', name, password: `${name}'s` }));
  }
  for (const change of changes) await cluster.run(leader.auth.change(change));
  await cluster.run(leader.auth.enable());
  await cluster.quiet();
  return { leader, follower: cluster.followers()[0] ?? leader, root: await login(leader, 'root') };
}

describe('an authenticated user', () => {
  it('can read and write only the keys that its roles allow, on every member', async () => {
    const { leader, follower } = await startCluster();
    for (const member of [leader, follower]) {
      const alice = { caller: await login(member, 'alice') };
      expect(await cluster.run(codeOf(member.kv.put(put('a1', 'v'), alice)))).toBe('ok');
      expect(await cluster.run(codeOf(member.kv.put(put('b', 'v'), alice)))).toBe('PERMISSION_DENIED');
      expect(await cluster.run(codeOf(member.kv.range(keyQuery('a1'), alice)))).toBe('ok');
      expect(await cluster.run(codeOf(member.kv.range(keyQuery('b'), alice)))).toBe('PERMISSION_DENIED');
      expect(await cluster.run(codeOf(member.kv.range(keyQuery('a1'))))).toBe('USER_EMPTY');
      expect(await cluster.run(codeOf(member.kv.put(put('a1', 'v'))))).toBe('USER_EMPTY');
    }
  });

  it('can use a newly granted role on a follower immediately', async () => {
    const { leader, follower, root } = await startCluster();
    const bob = { caller: await login(follower, 'bob') };
    expect(await cluster.run(codeOf(follower.kv.put(put('a1', 'v'), bob)))).toBe('PERMISSION_DENIED');
    const granted = leader.auth.change({ kind: 'grantRole', user: 'bob', role: 'as' }, { caller: root });
    await cluster.run(granted);
    // A client that has seen the change acknowledged uses it on another member at once.
    expect(await cluster.run(codeOf(follower.kv.put(put('a1', 'v'), bob)))).toBe('ok');
  });

  it('gets PERMISSION_DENIED if the revocation of its role precedes its write in the Raft log', async () => {
    const { leader, root } = await startCluster();
    const alice = { caller: await login(leader, 'alice') };
    const revoked = leader.auth.change({ kind: 'revokeRole', user: 'alice', role: 'as' }, { caller: root });
    // The write is allowed when it arrives, but follows the permission change in the log.
    const writing = leader.kv.put(put('a1', 'v'), alice).catch((error: unknown) => error);
    await cluster.run(revoked);
    expect(await cluster.run(writing)).toMatchObject({
      code: 'PERMISSION_DENIED',
      detail: expect.stringContaining('"alice"'),
    });
    const { kvs } = await cluster.run(leader.kv.range(keyQuery('a1'), { caller: root }));
    expect(kvs).toEqual([]);
  });

  it('learns the keys of its own lock when a renewal or a release is denied', async () => {
    const { leader, root } = await startCluster(1);
    const alice = { caller: await login(leader, 'alice') };
    const { id } = await cluster.run(leader.leases.grant({ id: 0n, ttl: 60n }, alice));
    await cluster.run(leader.grants.acquire(acquire('mine', id, { names: ['a1'] }), alice));
    await cluster.run(leader.auth.change({ kind: 'revokeRole', user: 'alice', role: 'as' }, { caller: root }));
    const bob = { caller: await login(leader, 'bob') };
    for (const action of [
      { kind: 'renewLease', id },
      { kind: 'grantRelease', attempt: 'mine', to: '' },
    ] as const) {
      await expect(cluster.run(leader.auth.allow(action, alice))).rejects.toThrow(
        '"alice" may not write all keys that begin with "a1/"',
      );
      await expect(cluster.run(leader.auth.allow(action, bob))).rejects.toThrow('"bob" may not write all locks of');
    }
  });

  it('loses its tokens and its old password when the password changes', async () => {
    const { leader, follower, root } = await startCluster();
    const { token } = await cluster.run(
      leader.auth.authenticate({ name: 'alice', password: "alice's", address: 'h:1' }),
    );
    const alice = follower.auth.callerOf(withToken(token));
    const ends: string[] = [];
    follower.auth.onCallerRevoked(alice, ({ code }) => ends.push(code));
    const change = { kind: 'setPassword', name: 'alice', password: 'new' } as const;
    await cluster.run(leader.auth.changePassword(change, { caller: root }));
    await cluster.quiet();
    expect(ends).toEqual(['INVALID_AUTH_TOKEN']);
    expect(() => follower.auth.callerOf(withToken(token))).toThrow('INVALID_AUTH_TOKEN');
    expect(await cluster.run(codeOf(follower.kv.put(put('a1', 'v'), { caller: alice })))).toBe('INVALID_AUTH_TOKEN');
    const old = { name: 'alice', password: "alice's", address: 'h:1' };
    expect(await cluster.run(codeOf(follower.auth.authenticate(old)))).toBe('AUTHENTICATION_FAILED');
  });

  it('cannot bypass permissions through transactions, leases or locks', async () => {
    const { leader, root } = await startCluster();
    const asRoot = { caller: root };
    const alice = { caller: await login(leader, 'alice') };
    const { id } = await cluster.run(leader.leases.grant({ id: 0n, ttl: 60n }, asRoot));
    await cluster.run(leader.kv.put({ ...put('secret', 'v'), lease: id }, asRoot));
    const onLease = { ...put('a1', 'v'), lease: id };
    const nested = txn({ success: [txn({ success: [], failure: [keyQuery('secret')] })] });
    const compared = txn({
      compares: [{ key: 'secret', rangeEnd: '', result: 'equal', target: 'version', operand: 1 }],
    });
    const refused = [
      leader.kv.put(onLease, alice),
      leader.kv.txn(txn({ success: [onLease] }), alice),
      leader.kv.txn(nested, alice),
      leader.kv.txn(compared, alice),
      leader.leases.revoke(id, alice),
      leader.leases.keepAlive(id, alice),
      leader.leases.timeToLive({ id, keys: true }, alice),
      leader.grants.describe({ key: 'secret', rangeEnd: '' }, 1, alice),
      leader.grants.force({ kind: 'grantForce', name: 'a', token: 1 }, alice),
      leader.kv.compact({ kind: 'compact', revision: 2 }, false, alice),
      leader.auth.names('users', alice),
      leader.auth.change({ kind: 'grantRole', user: 'alice', role: 'root' }, alice),
    ];
    expect(await cluster.run(Promise.all(refused.map(codeOf)))).toEqual(refused.map(() => 'PERMISSION_DENIED'));
    const details = await Promise.all(refused.map((work) => work.catch(({ detail }: QuorateError) => detail)));
    expect(details).toEqual(refused.map(() => expect.stringMatching(/^the user "alice" /)));
    expect(details[0]).toMatch(/may not write all keys of the lease \w{16}$/);
    expect(details.at(-1)).toBe('the user "alice" needs the role root');
    await cluster.run(leader.grants.acquire(acquire('both', id, { names: ['a', 'secret'] }), asRoot));
    const { queues } = await cluster.run(leader.grants.describe({ key: 'a', rangeEnd: '' }, 1, alice));
    expect(queues.flatMap(({ granted }) => granted.map(({ names }) => names))).toEqual([['a']]);
    expect((await cluster.run(leader.leases.leases(alice))).ids).toEqual([]);
    expect((await cluster.run(leader.leases.leases(asRoot))).ids).toEqual([id]);
  });
});

describe('an auth token', () => {
  it('is valid on every member, even after all members restart', async () => {
    const { leader } = await startCluster();
    const { token } = await cluster.run(
      leader.auth.authenticate({ name: 'alice', password: "alice's", address: 'h:1' }),
    );
    for (const id of cluster.ids) {
      cluster.crash(id);
      await cluster.start(id);
    }
    const next = await cluster.untilLeader();
    await cluster.quiet();
    for (const member of [next, ...cluster.followers()]) {
      const alice = { caller: member.auth.callerOf(withToken(token)) };
      expect(await cluster.run(codeOf(member.kv.put(put('a1', 'v'), alice)))).toBe('ok');
    }
  });

  it('stays valid while it is used, and expires when idle', async () => {
    const { leader } = await startCluster(1);
    const { token } = await cluster.run(
      leader.auth.authenticate({ name: 'alice', password: "alice's", address: 'h:1' }),
    );
    for (let minute = 0; minute < 20; minute += 4) {
      await cluster.clock.advance(4 * 60_000);
      expect(leader.auth.callerOf(withToken(token))).toBeGreaterThan(1);
    }
    await cluster.clock.advance(6 * 60_000);
    expect(() => leader.auth.callerOf(withToken(token))).toThrow('INVALID_AUTH_TOKEN');
  });

  it('is not revived by a member whose cluster time is stale', async () => {
    const { leader } = await startCluster();
    const { token } = await cluster.run(
      leader.auth.authenticate({ name: 'alice', password: "alice's", address: 'h:1' }),
    );
    const id = cluster.followers()[0]?.node.id ?? 0n;
    await cluster.clock.advance(60_000);
    cluster.crash(id);
    await cluster.clock.advance(270_000);
    const { auth } = await cluster.start(id);
    expect(auth.callerOf(withToken(token))).toBeGreaterThan(1);
    await cluster.clock.advance(2_000);
    expect(() => auth.callerOf(withToken(token))).toThrow('INVALID_AUTH_TOKEN');
  });

  it('is extended on all members by a use on one, across partitions and restarts, until it is idle', async () => {
    const { leader } = await startCluster();
    const ttlMs = 3_000;
    const sharings = new Map<bigint, TokenSharing>();
    let unreachable = 0n;
    let requests = 0;
    const start = (id: bigint): Tokens => {
      const tokens = new Tokens({ secrets: nodeSecrets, ttlMs });
      const sharing = new TokenSharing({
        node: cluster.member(id).node,
        clock: cluster.clock,
        extensions: tokens.extensions,
        logins: new ConsoleLogins(),
        ttlMs,
        async send(peer, request) {
          requests += 1;
          const receiver = sharings.get(peer);
          if (receiver === undefined || peer === unreachable) throw new Error('not connected');
          return receiver.receive(request);
        },
      });
      sharings.get(id)?.stop();
      sharings.set(id, sharing);
      sharing.start();
      return tokens;
    };
    const [first, second, third] = [start(1n), start(2n), start(3n)];
    const { auth, sessions } = leader.node.machine;
    const [used = '', unused = ''] = ['alice', 'bob']
      .flatMap((name) => auth.user(name) ?? [])
      .map((user) => first.issue(user, auth, sessions.timeMs));
    const accepts = (tokens: Tokens, token: string): boolean =>
      tokens.loginOf(token, auth, sessions.timeMs) !== undefined;
    await cluster.clock.advance(2_000);
    unreachable = 3n;
    for (let step = 0; step < 11; step += 1) {
      expect(accepts(first, used)).toBe(true);
      await cluster.clock.advance(2_000);
    }
    expect([accepts(second, used), accepts(third, used), accepts(second, unused)]).toEqual([true, false, false]);
    unreachable = 0n;
    await cluster.clock.advance(2_000);
    expect(accepts(third, used)).toBe(true);
    const restarted = start(1n);
    await cluster.clock.advance(2_000);
    expect(accepts(restarted, used)).toBe(true);
    requests = 0;
    await cluster.clock.advance(ttlMs + 20_000);
    expect([restarted, second, third].map((tokens) => accepts(tokens, used))).toEqual([false, false, false]);
    expect(requests).toBe(0);
  });

  it('is rejected if it is malformed or forged', async () => {
    const { leader } = await startCluster(1);
    const { token } = await cluster.run(
      leader.auth.authenticate({ name: 'alice', password: "alice's", address: 'h:1' }),
    );
    const [login, end, signature] = token.split('.');
    for (const forged of ['', 'x', '.', `${login}.zzzzzzzz.${signature}`, `1.${end}.${signature}`, `${token} `]) {
      expect(() => leader.auth.callerOf(withToken(forged))).toThrow('INVALID_AUTH_TOKEN');
    }
  });
});

describe('the rate limit for failed logins', () => {
  it('blocks a user and host pair for a minute after 20 wrong passwords', async () => {
    const { leader } = await startCluster(1);
    const wrong = { name: 'alice', password: 'guess', address: 'h:1' };
    for (let tries = 0; tries < 20; tries += 1) {
      const guess = { ...wrong, password: `guess ${tries}` };
      expect(await cluster.run(codeOf(leader.auth.authenticate(guess)))).toBe('AUTHENTICATION_FAILED');
    }
    expect(await cluster.run(codeOf(leader.auth.authenticate({ ...wrong, address: 'h:2' })))).toBe('TOO_MANY_REQUESTS');
    expect(await cluster.run(codeOf(leader.auth.authenticate({ ...wrong, address: 'other:1' })))).toBe(
      'AUTHENTICATION_FAILED',
    );
    expect(await cluster.run(codeOf(leader.auth.authenticate({ ...wrong, name: 'nobody' })))).toBe(
      'AUTHENTICATION_FAILED',
    );
    await cluster.clock.advance(61_000);
    expect(await cluster.run(codeOf(leader.auth.authenticate(wrong)))).toBe('AUTHENTICATION_FAILED');
  });

  it('does not lock out the new password while a client keeps retrying the old one', async () => {
    const { leader, root } = await startCluster(1);
    const change = { kind: 'setPassword', name: 'alice', password: 'new' } as const;
    await cluster.run(leader.auth.changePassword(change, { caller: root }));
    const former = { name: 'alice', password: "alice's", address: 'h:1' };
    for (let tries = 0; tries < 30; tries += 1) {
      expect(await cluster.run(codeOf(leader.auth.authenticate(former)))).toBe('AUTHENTICATION_FAILED');
    }
    expect(await cluster.run(codeOf(leader.auth.authenticate({ ...former, password: 'new' })))).toBe('ok');
  });

  it('also applies to concurrent attempts', async () => {
    const { leader } = await startCluster(1);
    const guesses = Array.from({ length: 200 }, (_, number) =>
      leader.auth.authenticate({ name: 'alice', password: `guess ${number}`, address: 'h:1' }),
    );
    const codes = await cluster.run(Promise.all(guesses.map(codeOf)));
    const verified = codes.filter((code) => code === 'AUTHENTICATION_FAILED').length;
    // Two passwords are checked concurrently, so one extra check can slip past the limit.
    expect([verified === 20 || verified === 21, new Set(codes).size]).toEqual([true, 2]);
  });

  it('uses one shared counter for all overlong user names', async () => {
    const { leader } = await startCluster(1);
    const nameOf = (number: number): string => `${number}`.padEnd(100_000, 'x');
    for (let tries = 0; tries < 20; tries += 1) {
      const guess = { name: nameOf(tries), password: 'guess', address: 'h:1' };
      expect(await cluster.run(codeOf(leader.auth.authenticate(guess)))).toBe('AUTHENTICATION_FAILED');
    }
    // These names share one failure counter.
    const last = { name: nameOf(20), password: 'guess', address: 'h:1' };
    expect(await cluster.run(codeOf(leader.auth.authenticate(last)))).toBe('TOO_MANY_REQUESTS');
  });
});

describe("authorization from a member's local state", () => {
  const ANY_USER = { kind: 'anyUser' } as const;
  const ADMINISTER = { kind: 'administer' } as const;

  it('checks permissions and accepts valid logins without a leader', async () => {
    const { follower, root } = await startCluster();
    const alice = await login(follower, 'alice');
    for (const id of cluster.ids) if (id !== follower.node.id) cluster.crash(id);
    await cluster.until(() => follower.node.leader === 0n);
    const from = cluster.clock.now();
    const may = (caller: Caller, action: typeof ANY_USER | typeof ADMINISTER): Promise<string> =>
      cluster.run(codeOf(follower.auth.allowLocally(action, { caller })));
    expect([await may(root, ANY_USER), await may(root, ADMINISTER)]).toEqual(['ok', 'ok']);
    expect([await may(alice, ANY_USER), await may(alice, ADMINISTER)]).toEqual(['ok', 'PERMISSION_DENIED']);
    expect(await may(NOBODY, ANY_USER)).toBe('USER_EMPTY');
    const later = await login(follower, 'root');
    expect(await may(later, ADMINISTER)).toBe('ok');
    expect(cluster.clock.now() - from).toBeLessThan(50);
    // The password may have changed, so rejecting a login needs a leader.
    const wrong = { name: 'root', password: 'wrong', address: 'h:1' };
    expect(await cluster.run(codeOf(follower.auth.authenticate(wrong)))).toBe('TIMEOUT');
  });

  it('denies a watch without a quorum, and then serves the next watch of the stream', async () => {
    const { follower: member } = await startCluster();
    const alice = await login(member, 'alice');
    cluster.isolate(member.node.id);
    const client = new StallingClient({ source: member.kv, member, large: new LargeResponses(member.process) }, alice);
    client.watch('b');
    await cluster.until(() => !client.isPaused);
    client.watch('a1');
    await cluster.until(() => client.responses.length === 2);
    expect(client.responses).toMatchObject([
      { canceled: true, cancelReason: expect.stringContaining('permission denied') },
      { created: true, canceled: false },
    ]);
  });

  it('gives a backup without a quorum only to root', async () => {
    const { follower, root } = await startCluster();
    const alice = await login(follower, 'alice');
    cluster.isolate(follower.node.id);
    expect(await cluster.run(codeOf(follower.kv.admin.openBackup({ caller: alice })))).toBe('PERMISSION_DENIED');
    expect(await cluster.run(codeOf(follower.kv.admin.openBackup({ caller: root })))).toBe('ok');
  });

  it('lets a user use a newly granted role on a follower immediately', async () => {
    const { leader, follower, root } = await startCluster();
    const bob = await login(follower, 'bob');
    const granted = leader.auth.change({ kind: 'grantRole', user: 'bob', role: 'root' }, { caller: root });
    await cluster.run(granted);
    expect(await cluster.run(codeOf(follower.auth.allowLocally(ADMINISTER, { caller: bob })))).toBe('ok');
  });
});
