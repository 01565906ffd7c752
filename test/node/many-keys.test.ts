/** Large deletions and compactions on a whole member. */
import { expect, it } from 'vitest';
import { LIMITS } from '../../server/node/limits.js';
import { NodeCluster } from './node-cluster.js';
import { compact, del, getAll, put } from './requests.js';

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

it('answers reads while a large deletion is prepared, with all keys or none', async () => {
  const cluster = new NodeCluster(1, { turnBudgetMs: 0, deletionSliceKeys: 2 });
  await cluster.startAll();
  const { kv, node } = await cluster.untilLeader();
  await cluster.run(Promise.all(Array.from({ length: 20 }, (_, key) => kv.put(put(`k${key}`, 'v')))));
  const prepare = node.machine.prepareDeletion.bind(node.machine);
  const counts: number[] = [];
  node.machine.prepareDeletion = (command, maxKeys) => {
    void kv.range(getAll({ serializable: true })).then(({ count }) => counts.push(count));
    return prepare(command, maxKeys);
  };
  expect(await cluster.run(kv.deleteRange(del('k', 'l')))).toMatchObject({ deleted: 20 });
  expect(counts).toEqual(Array.from({ length: 10 }, () => 20));
  expect(await cluster.run(kv.range(getAll()))).toMatchObject({ count: 0 });
});
