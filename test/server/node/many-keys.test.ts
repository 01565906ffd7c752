/** Tests large deletions and compactions on a member. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { LIMITS } from '../../../server/node/limits.ts';
import type { Command, Stamp } from '../../../server/state/model/command.ts';
import { KeyHistory } from '../../../server/state/mvcc/key-history.ts';
import { grant, revoke, sessionOpen, txn } from '../state/commands.ts';
import { NodeCluster } from './node-cluster.ts';
import { compact, del, getAll, put } from './requests.ts';

const KEYS = 6_000;

it('compaction deletes old revisions in small batches, so that it does not block client writes', async () => {
  const cluster = new NodeCluster(1);
  await cluster.startAll();
  const { kv: member, store } = await cluster.untilLeader();
  await cluster.run(Promise.all(Array.from({ length: KEYS }, (_, key) => member.put(put(`k${key}`, 'v')))));
  await cluster.run(member.deleteRange(del('k', 'l')));
  const { header } = await cluster.run(member.put(put('last', 'v')));
  const removals: number[] = [];
  const save = store.save.bind(store);
  store.save = (batch) => {
    removals.push(batch.maintenance?.length ?? 0);
    return save(batch);
  };
  await cluster.run(member.compact(compact(header.revision), true));
  expect(removals.reduce((sum, more) => sum + more)).toBe(2 * KEYS);
  expect(Math.max(...removals)).toBeLessThan(LIMITS.pendingRemovalsMax + LIMITS.compactionSliceKeys);
  expect(cluster.fatals).toEqual([]);
});

const SLICE_KEYS = 10;
const STAMP = { session: 1, sequence: 1, settled: 0 };
const ranges = txn([put('k100x', 'v'), del('k2', 'k3'), txn([del('k', '\0')])]);

it.each<[string, Command | undefined, Stamp | undefined, number]>([
  ['a lease revocation', revoke(1n), undefined, 200],
  ['a lease revocation in a session', revoke(1n), STAMP, 200],
  ['a lease expiry', undefined, undefined, 200],
  ['a transaction', ranges, undefined, 201],
  ['a transaction in a session', ranges, STAMP, 201],
])(
  'the watch events of a large delete are built in bounded batches per event loop iteration (%s)',
  async (_, command, stamp, deleted) => {
    const cluster = new NodeCluster(1, { iterationBudgetMs: 0, deletionSliceKeys: SLICE_KEYS });
    await cluster.startAll();
    const { kv, node, process } = await cluster.untilLeader();
    const propose = (one: Command, origin = {}): Promise<unknown> =>
      cluster.run(new Promise((applied, failed) => node.propose(one, Infinity, { applied, failed }, origin)));
    await propose(sessionOpen());
    await propose(grant(1n, 3000));
    await cluster.run(
      Promise.all(Array.from({ length: 200 }, (_, key) => kv.put(put(`k${299 - key}`, 'v', { lease: 1n })))),
    );
    // The allocation of an event reads the key of its history once.
    const reads = vi.spyOn(KeyHistory.prototype, 'key', 'get');
    onTestFinished(() => reads.mockRestore());
    const perIteration: number[] = [];
    const defer = process.defer.bind(process);
    process.defer = (turn) =>
      defer(() => {
        reads.mockClear();
        turn();
        perIteration.push(reads.mock.calls.length);
      });
    let deletes = 0;
    node.onEvents((events) => (deletes += events.filter(({ type }) => type === 'delete').length));
    if (command !== undefined) await propose(command, { stamp });
    await cluster.until(() => deletes > 0);
    expect(deletes).toBe(deleted);
    expect(perIteration.filter((count) => count > 0).length).toBeGreaterThan(15);
    // The last iteration also allocates the event of the key that the transaction creates.
    expect(Math.max(...perIteration)).toBeLessThanOrEqual(SLICE_KEYS + 1);
  },
);

it('reads during a large DeleteRange see all of its keys or none', async () => {
  const cluster = new NodeCluster(1, { iterationBudgetMs: 0, deletionSliceKeys: 2 });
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
