/** Tests the permissions and limits of lease bindings on a member. */
import { expect, it } from 'vitest';
import { LIMITS } from '../../../server/node/limits.ts';
import { MEMBER, NOBODY } from '../../../server/state/model/caller.ts';
import { SdkCluster, SLOW_TICKS } from '../../client/sdk-cluster.ts';

const BINDING = { graceMs: 500, sequence: 1n, epoch: '' };
const ignore = (): void => undefined;

async function start() {
  const cluster = new SdkCluster(1, SLOW_TICKS);
  await cluster.startAll();
  return { cluster, member: await cluster.nodes.untilLeader() };
}

it('binding a lease to a connection, so that it expires on disconnect, requires permission to revoke the lease', async () => {
  const { cluster, member } = await start();
  const { auth, leases, node } = member;
  for (const name of ['root', 'owner', 'other'])
    await cluster.run(auth.changePassword({ kind: 'addUser', name, password: name }, { caller: MEMBER }));
  for (const change of [
    { kind: 'grantRole', user: 'root', role: 'root' },
    { kind: 'addRole', name: 'a' },
    { kind: 'grantPermission', role: 'a', permission: { key: 'a', rangeEnd: 'b', right: 'readWrite' } },
    { kind: 'grantRole', user: 'owner', role: 'a' },
    { kind: 'enable', tokenKey: 'key' },
  ] as const)
    await cluster.run(auth.change(change, { caller: MEMBER }));
  const as = (name: string) => ({ caller: node.machine.auth.user(name)?.login ?? NOBODY });
  const { id } = await cluster.run(leases.grant({ id: 0n, ttl: 600n }, as('owner')));
  await cluster.run(leases.keepAlive(id, as('other')));
  await expect(cluster.run(leases.keepAlive(id, as('other'), BINDING))).rejects.toMatchObject({
    code: 'PERMISSION_DENIED',
  });
  const { epoch = '' } = await cluster.run(leases.keepAlive(id, as('owner'), BINDING));
  for (const name of ['other', 'owner']) {
    const bound = leases.boundLeases(as(name).caller, ignore);
    bound.bind(id, { ...BINDING, epoch });
    bound.close(true);
    await cluster.clock.advance(10_000);
    expect(node.machine.leases.size).toBe(name === 'owner' ? 0 : 1);
  }
});

it('a member limits how many leases at a time can be set to expire when their client disconnects', async () => {
  const { cluster, member } = await start();
  const first = member.leases.boundLeases(NOBODY, ignore);
  const second = member.leases.boundLeases(NOBODY, ignore);
  first.bind(1n, BINDING);
  for (let id = 1n; id < LIMITS.boundLeasesMax; id += 1n) second.bind(id, BINDING);
  expect([second.bind(1n, BINDING), second.bind(-1n, BINDING)]).toEqual([true, false]);
  first.close(false);
  expect([second.bind(-1n, BINDING), second.bind(-2n, BINDING)]).toEqual([true, false]);
  await cluster.clock.advance(10_000);
  expect(member.leases.boundLeases(NOBODY, ignore).bind(-2n, BINDING)).toBe(true);
  expect(() => second.bind(1n, { ...BINDING, graceMs: 0 })).toThrow('from 100 to 60000, not 0');
  expect(() => second.bind(1n, { ...BINDING, epoch: 'x'.repeat(36) })).toThrow('36 characters, at most 35');
});
