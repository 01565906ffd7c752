/** Tests how members with an initial root password enable authentication, on a virtual clock. */
import { afterEach, describe, expect, it } from 'vitest';
import { silentLogger } from '../../../../server/lib/logger.ts';
import { InitialRoot } from '../../../../server/member/auth/initial-root.ts';
import { AS_MEMBER } from '../../../../server/member/member.ts';
import { nodeSecrets } from '../../../../server/secrets/node-secrets.ts';
import { NodeCluster, type RunningMember } from '../../node/node-cluster.ts';
import { put } from '../../node/requests.ts';

let cluster: NodeCluster;
let warnings: string[];
afterEach(() => expect(cluster.fatals).toEqual([]));

const secrets = {
  ...nodeSecrets,
  hash: async (password: string) => `hash of ${password}`,
  matches: async (password: string, hash: string) => hash === `hash of ${password}`,
};

async function started(): Promise<RunningMember> {
  cluster = new NodeCluster(3);
  warnings = [];
  await cluster.startAll();
  return cluster.untilLeader();
}

function begin({ node, process }: RunningMember, read = () => 'secret'): InitialRoot {
  const logger = { ...silentLogger, warn: (text: string) => void warnings.push(text) };
  const root = new InitialRoot({ node, clock: process, clusterId: 77n, secrets, logger }, read);
  root.start();
  return root;
}

/** Starts the task on all members. Returns whether authentication was enabled on each when it admitted clients. */
function beginAll(): Promise<boolean[]> {
  const admitted = cluster.running.map((member) => begin(member).opened.then(() => member.node.machine.auth.isEnabled));
  return cluster.run(Promise.all(admitted));
}

const rootOn = ({ node }: RunningMember) => node.machine.auth.user('root');
const publish = ({ kv }: RunningMember) => cluster.run(kv.admin.publish('m', ['http://m:2379']));

async function enable({ auth }: RunningMember): Promise<void> {
  await cluster.run(auth.change({ kind: 'addUser', name: 'root', password: 'hash of other' }, AS_MEMBER));
  await cluster.run(auth.change({ kind: 'grantRole', user: 'root', role: 'root' }, AS_MEMBER));
  await cluster.run(auth.change({ kind: 'enable', tokenKey: secrets.newKey() }, AS_MEMBER));
}

describe('a new cluster with --initial-root-password-file', () => {
  it('admits clients only after authentication is enabled, when all members start at once', async () => {
    const leader = await started();
    expect(await beginAll()).toEqual([true, true, true]);
    expect(rootOn(leader)).toMatchObject({ password: 'hash of secret', roles: ['root'] });
    expect(warnings).toEqual([]);
  });

  it.each([
    ['the user was added', (member: RunningMember) => rootOn(member) !== undefined],
    ['the role was granted', (member: RunningMember) => rootOn(member)?.roles.length === 1],
  ])(
    'finishes enabling authentication if all members crash while creating root, just after %s',
    async (_, isReached) => {
      const leader = await started();
      const first = begin(leader);
      for (let ms = 0; ms < 5_000 && !isReached(leader); ms += 1) await cluster.clock.advance(1);
      expect([isReached(leader), first.isOpen]).toEqual([true, false]);
      for (const id of cluster.ids) cluster.crash(id);
      await cluster.startAll();
      expect(await beginAll()).toEqual([true, true, true]);
      expect(rootOn(cluster.member(1n))).toMatchObject({ password: 'hash of secret', roles: ['root'] });
    },
  );

  it('rejects clients until a quorum is available to enable authentication', async () => {
    await started();
    cluster.isolate(1n);
    const root = begin(cluster.member(1n));
    await cluster.clock.advance(31_000);
    expect(root.isOpen).toBe(false);
    expect(warnings).toEqual([expect.stringContaining('client requests are rejected')]);
    cluster.heal();
    await cluster.run(root.opened);
    expect(cluster.member(1n).node.machine.auth.isEnabled).toBe(true);
  });
});

describe('a restored cluster with --initial-root-password-file', () => {
  it.each([
    ['no user root', undefined],
    ['another root password', 'hash of other'],
    ['a user root without a password', ''],
  ])('enables authentication with that password if the backup has %s', async (_, password) => {
    const leader = await started();
    await cluster.run(leader.kv.put(put('k', 'v')));
    if (password !== undefined)
      await cluster.run(leader.auth.change({ kind: 'addUser', name: 'root', password }, AS_MEMBER));
    expect(await beginAll()).toEqual([true, true, true]);
    expect(rootOn(leader)).toMatchObject({ password: 'hash of secret', roles: ['root'] });
  });

  it('rejects clients and reports the reason while the password is unusable', async () => {
    const root = begin(await started(), () => {
      throw new Error('unusable password');
    });
    await cluster.clock.advance(1_000);
    expect(root).toMatchObject({ isOpen: false, reason: expect.stringContaining('unusable password') });
  });
});

describe('an existing cluster with --initial-root-password-file', () => {
  it('keeps its root password if the file contains a different one', async () => {
    const leader = await started();
    await beginAll();
    cluster.isolate(leader.node.id);
    expect(begin(leader, () => 'other').isOpen).toBe(true);
    await cluster.clock.advance(1_000);
    expect(rootOn(leader)?.password).toBe('hash of secret');
  });

  it('respects `auth disable`, also without a quorum', async () => {
    const leader = await started();
    await beginAll();
    await cluster.run(leader.auth.change({ kind: 'disable' }, AS_MEMBER));
    cluster.isolate(leader.node.id);
    expect(begin(leader).isOpen).toBe(true);
    await cluster.clock.advance(1_000);
    expect(leader.node.machine.auth.isEnabled).toBe(false);
    expect(warnings).toEqual([expect.stringContaining('authentication is disabled')]);
  });

  it('rejects clients, changes nothing and commits writes until the operator enables authentication', async () => {
    const leader = await started();
    await publish(leader);
    const roots = cluster.running.map((member) => begin(member));
    await cluster.run(Promise.all(roots.map(({ decided }) => decided)));
    await cluster.clock.advance(31_000);
    await cluster.run(leader.kv.put(put('k', 'v')));
    for (const { isOpen, reason } of roots)
      expect({ isOpen, reason }).toEqual({ isOpen: false, reason: expect.stringContaining('auth enable') });
    expect(rootOn(leader)).toBeUndefined();
    await enable(leader);
    await cluster.run(Promise.all(roots.map(({ opened }) => opened)));
    expect(rootOn(leader)?.password).toBe('hash of other');
  });

  it('gives no verdict without a quorum, because authentication may have been enabled meanwhile', async () => {
    const leader = await started();
    await publish(leader);
    await cluster.quiet();
    const follower = cluster.member(leader.node.id === 1n ? 2n : 1n);
    cluster.isolate(follower.node.id);
    await enable(leader);
    const root = begin(follower);
    await cluster.clock.advance(10_000);
    expect(root).toMatchObject({ isOpen: false, reason: 'this member is waiting for authentication to be enabled' });
    cluster.heal();
    await cluster.run(root.opened);
    expect(follower.node.machine.auth.isEnabled).toBe(true);
  });
});
