/** Tests how members with an initial root password enable authentication, on a virtual clock. */
import { afterEach, describe, expect, it } from 'vitest';
import { silentLogger } from '../../../../server/lib/logger.js';
import { InitialRoot } from '../../../../server/member/auth/initial-root.js';
import { AS_MEMBER } from '../../../../server/member/member.js';
import { nodeSecrets } from '../../../../server/secrets/node-secrets.js';
import { NodeCluster, type RunningMember } from '../../node/node-cluster.js';
import { put } from '../../node/requests.js';

let cluster: NodeCluster;
let warnings: string[];
afterEach(() => expect(cluster.fatals).toEqual([]));

const secrets = { ...nodeSecrets, hash: async (password: string) => `hash of ${password}` };

async function started(): Promise<RunningMember> {
  cluster = new NodeCluster(3);
  warnings = [];
  await cluster.startAll();
  return cluster.untilLeader();
}

function begin({ node, process }: RunningMember, password = 'secret'): InitialRoot {
  const logger = { ...silentLogger, warn: (text: string) => void warnings.push(text) };
  const root = new InitialRoot({ node, clock: process, clusterId: 77n, secrets, logger }, () => password);
  root.start();
  return root;
}

/** Starts the task on all members. Returns whether authentication was enabled on each when it admitted clients. */
function beginAll(password?: string): Promise<boolean[]> {
  const admitted = cluster.running.map((member) =>
    begin(member, password).opened.then(() => member.node.machine.auth.isEnabled),
  );
  return cluster.run(Promise.all(admitted));
}

const rootOn = ({ node }: RunningMember) => node.machine.auth.user('root');
const publish = ({ kv }: RunningMember) => cluster.run(kv.admin.publish('m', ['http://m:2379']));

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

describe('an existing cluster with --initial-root-password-file', () => {
  it('keeps its root password if the file contains a different one', async () => {
    const leader = await started();
    await beginAll();
    cluster.isolate(leader.node.id);
    expect(begin(leader, 'other').isOpen).toBe(true);
    await cluster.clock.advance(1_000);
    expect(rootOn(leader)?.password).toBe('hash of secret');
  });

  it.each([
    ['has served clients', publish],
    ['has only data, as after a restore', ({ kv }: RunningMember) => cluster.run(kv.put(put('k', 'v')))],
    [
      'had authentication disabled',
      async ({ auth }: RunningMember) => {
        await beginAll();
        await cluster.run(auth.change({ kind: 'disable' }, AS_MEMBER));
        await cluster.quiet();
      },
    ],
  ])('keeps authentication off and logs a warning if it %s', async (_, prepare) => {
    const leader = await started();
    await prepare(leader);
    const { settings } = leader.node.machine.auth;
    expect(await beginAll()).toEqual([false, false, false]);
    expect(leader.node.machine.auth.settings).toEqual(settings);
    expect(warnings).toEqual(Array(3).fill(expect.stringContaining('authentication is disabled')));
  });

  it('admits clients as soon as a member restarts, without waiting for a quorum to create the root user', async () => {
    const leader = await started();
    await publish(leader);
    cluster.isolate(leader.node.id);
    expect(begin(leader).isOpen).toBe(true);
  });
});
