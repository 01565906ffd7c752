/** A leader that cannot read its state from a damaged data directory. */
import { expect, it, vi } from 'vitest';
import { type Engine, EngineError } from '../../../server/storage/engine/engine.ts';
import { NodeCluster } from './node-cluster.ts';
import { put } from './requests.ts';

it('a damaged leader that cannot read a snapshot keeps serving, and pauses before the next attempt', async () => {
  const engines = new Map<bigint, Engine>();
  const cluster = new NodeCluster(3, {
    snapshotCount: 5,
    snapshotCatchUpEntries: 1,
    wrapDisk: (disk, id) => (engines.set(id, disk.engine), disk),
  });
  await cluster.startAll();
  const leader = await cluster.untilLeader();
  const { node: follower } = cluster.followers()[0] ?? expect.unreachable();
  cluster.isolate(follower.id);
  for (let count = 0; count < 30; count += 1) await cluster.run(leader.kv.put(put('k', 'v')));
  await cluster.clock.advance(3_000);
  await cluster.run(leader.node.trimTail());
  await cluster.clock.advance(500);

  cluster.damaged.add(leader.node.id);
  const iterate = vi.spyOn(engines.get(leader.node.id) ?? expect.unreachable(), 'iterate').mockReturnValue({
    next: () => Promise.reject(new EngineError('CORRUPTION', 'truncated block read')),
    close: () => Promise.resolve(),
  });
  cluster.heal();
  await cluster.clock.advance(3_000);
  expect(iterate).toHaveBeenCalledOnce();
  expect(cluster.fatals).toEqual([]);
  await cluster.run(leader.kv.put(put('k', 'later')));

  iterate.mockRestore();
  await cluster.until(() => follower.machine.live('k')?.value === 'later');
});
