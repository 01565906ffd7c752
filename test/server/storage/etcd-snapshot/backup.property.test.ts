/** Tests that a backup at any point of a random history restores the member's state, even during a compaction. */
import { expect, it } from 'vitest';
import type { StateMachine } from '../../../../server/state/state-machine.js';
import type { MemberStore } from '../../../../server/storage/member-store.js';
import { type Random, seededRandom } from '../../../../server/lib/random.js';
import { firstSeed, runs } from '../../../harness/seed.js';
import { NodeCluster, type RunningMember } from '../../node/node-cluster.js';
import { compact, del, getAll, put, txn } from '../../node/requests.js';
import { acquire, lockNames } from '../../state/grant-commands.js';
import { readerOf, restoredFrom } from './backup-kit.js';

const HISTORIES = runs({ always: 10, exploring: 3_000 });
const STEPS = 120;
const BACKUPS = 3;

async function step({ kv, leases, grants, node }: RunningMember, random: Random, attempt: string): Promise<unknown> {
  const key = (): string => `k${random.below(12)}`;
  const id = BigInt(1 + random.below(5));
  const { machine } = node;
  const lease = machine.leases.get(id) !== undefined && random.below(3) === 0 ? id : 0n;
  switch (random.below(10)) {
    case 0:
      return kv.deleteRange(del(key(), random.below(4) === 0 ? 'k5' : ''));
    case 1:
      return kv.txn(txn({ success: [put('a', attempt, { lease }), del(key()), put('b', attempt)] }));
    case 2:
      return machine.leases.get(id) === undefined ? leases.grant({ id, ttl: 600n }) : leases.revoke(id);
    case 3:
      return lease === 0n ? undefined : grants.acquire(acquire(attempt, lease, { names: [`m${random.below(3)}`] }));
    case 4: {
      const revision = machine.revision - random.below(20);
      return revision > Math.max(machine.compactedRevision, 0) ? kv.compact(compact(revision), false) : undefined;
    }
    default:
      return kv.put(put(key(), attempt, { lease }));
  }
}

/** Returns all state that a client can observe, except for lock waiters. */
async function seen(machine: StateMachine, store: MemberStore): Promise<unknown> {
  const history: unknown[] = [];
  for (let revision = Math.max(machine.compactedRevision, 1); revision <= machine.revision; revision += 1) {
    const opened = machine.openRange(getAll({ revision }));
    if (!opened.ok) throw new Error(opened.code);
    const { cursor } = opened;
    for (let { progress } = cursor; progress !== 'done'; progress = cursor.step(Infinity)) {
      if (progress === 'missing') cursor.supply(await store.readRevisions(cursor.missing()));
    }
    history.push([revision, cursor.result().kvs]);
    cursor.close();
  }
  const leases = [...machine.leases.all()].map(
    ({ id, ttlMs }) => [id, { ttlMs, keys: machine.leases.keysOf(id) }] as const,
  );
  const held = machine.grants.names().flatMap((name) => [...(machine.grants.queue(name)?.granted ?? [])]);
  return {
    history,
    leases: new Map(leases),
    held: held.map(({ names, lease, token }) => ({ names, lease, token })),
  };
}

it(`backup and restore preserve keys, leases and locks in ${HISTORIES} random histories`, async () => {
  for (let seed = firstSeed(), last = seed + HISTORIES; seed < last; seed += 1) {
    const random = seededRandom(seed);
    const cluster = new NodeCluster(1, { seed });
    await cluster.startAll();
    const member = await cluster.untilLeader();
    for (let backup = 0; backup < BACKUPS; backup += 1) {
      // Simulate a slow reader, which keeps compactions from removing older revisions.
      const { machine: known } = member.node;
      const slow = known.openRange(getAll({ revision: Math.max(known.compactedRevision, 1) }));
      for (let at = 0; at < STEPS / BACKUPS; at += 1) {
        await cluster.run(Promise.resolve(step(member, random, `${backup}.${at}`)));
      }
      const reader = await cluster.run(member.kv.admin.openBackup());
      const file: Buffer[] = [];
      for await (const piece of reader.pieces) file.push(piece);
      await reader.close();
      if (slow.ok) slow.cursor.close();
      const { machine, store } = await restoredFrom(readerOf(Buffer.concat(file)), { bumpRevision: 0 });
      const expected = await seen(known, member.store);
      expect(await seen(machine, store), `seed ${seed}, backup ${backup}`).toEqual(expected);
    }
    expect(cluster.fatals).toEqual([]);
  }
});

it.each([
  [16, 4],
  [128, 7],
])('a restored holder of %i locks keeps them, at feature level %i', async (count, level) => {
  const cluster = new NodeCluster(1);
  await cluster.startAll();
  const { kv, leases, grants } = await cluster.untilLeader();
  await cluster.run(leases.grant({ id: 1n, ttl: 600n }));
  await cluster.run(grants.acquire(acquire('large', 1n, { names: lockNames(count) })));
  await cluster.run(grants.acquire(acquire('stolen', 1n, { steals: true })));
  const reader = await cluster.run(kv.admin.openBackup());
  const file: Buffer[] = [];
  for await (const piece of reader.pieces) file.push(piece);
  await reader.close();
  const { machine } = await restoredFrom(readerOf(Buffer.concat(file)));
  expect([machine.grants.nameCount, machine.level]).toEqual([count + 1, level]);
});
