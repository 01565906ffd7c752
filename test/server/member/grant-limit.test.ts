import { expect, it, vi } from 'vitest';
import { GRANT_ENTRIES_MAX } from '../../../server/member/owner-limits.ts';
import { NodeCluster } from '../node/node-cluster.ts';
import { acquire, release } from '../state/grant-commands.ts';
import { withReserve } from '../../../server/lib/owners.ts';

it('at the limit of lock holders and waiters, a new acquire fails, but a retried acquire and a release succeed', async () => {
  const cluster = new NodeCluster(1);
  await cluster.startAll();
  const { node, leases, grants } = await cluster.untilLeader();
  await cluster.run(leases.grant({ id: 1n, ttl: 60n }));
  const size = vi.spyOn(node.machine.grants, 'size', 'get').mockReturnValue(withReserve(GRANT_ENTRIES_MAX) - 1);
  const { token } = await cluster.run(grants.acquire(acquire('a', 1n)));
  size.mockReturnValue(withReserve(GRANT_ENTRIES_MAX));
  await expect(cluster.run(grants.acquire(acquire('b', 1n)))).rejects.toMatchObject({ code: 'NO_SPACE' });
  expect(node.machine.grants.find('b')).toBeUndefined();
  expect(await cluster.run(grants.acquire(acquire('a', 1n)))).toMatchObject({ token });
  expect(await cluster.run(grants.release(release('a')))).toMatchObject({ released: true });
  await cluster.stopAll();
});
