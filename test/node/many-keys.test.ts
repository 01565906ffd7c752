/** A large compaction on a whole member. */
import { expect, it } from 'vitest';
import { LIMITS } from '../../server/node/limits.js';
import { NodeCluster } from './node-cluster.js';
import { compact, del, put } from './requests.js';

const KEYS = 6_000;

it('removes old revisions in small batches, so that no write of a client waits for all of them', async () => {
  const cluster = new NodeCluster(1);
  await cluster.startAll();
  const { kv: member, store } = await cluster.untilLeader();
  await cluster.run(Promise.all(Array.from({ length: KEYS }, (_, key) => member.put(put(`k${key}`, 'v')))));
  await cluster.run(member.deleteRange(del('k', 'l')));
  const { header } = await cluster.run(member.put(put('last', 'v')));
  const removals: number[] = [];
  const save = store.save.bind(store);
  store.save = (batch, options) => {
    removals.push(batch.maintenance?.length ?? 0);
    return save(batch, options);
  };
  await cluster.run(member.compact(compact(header.revision), true));
  expect(removals.reduce((sum, more) => sum + more)).toBe(2 * KEYS);
  expect(Math.max(...removals)).toBeLessThan(LIMITS.pendingRemovalsMax + LIMITS.compactionSliceKeys);
  expect(cluster.fatals).toEqual([]);
});
