/** Tests that a backup at any point of a random history restores the member's state, even during a compaction. */
import { expect, it } from 'vitest';
import { FEATURE_LEVEL, FLOOR_LEVEL } from '../../../../server/lib/feature-level.ts';
import { Requests } from '../../../../server/member/requests.ts';
import { levelOf } from '../../../../server/state/command-level.ts';
import type { Command, TxnOp } from '../../../../server/state/model/command.ts';
import type { StateMachine } from '../../../../server/state/state-machine.ts';
import type { MemberStore } from '../../../../server/storage/member-store.ts';
import { type Random, seededRandom } from '../../../../server/lib/random.ts';
import { firstSeed, runs } from '../../../harness/seed.ts';
import { NodeCluster, type RunningMember } from '../../node/node-cluster.ts';
import { compact, del, getAll, put, txn } from '../../node/requests.ts';
import { grant, range } from '../../state/commands.ts';
import { acquire, lockNames, release } from '../../state/grant-commands.ts';
import { opened } from '../../state/machine-on-disk.ts';
import { readerOf, restoredFrom } from './backup-kit.ts';

const HISTORIES = runs({ always: 10, nightly: 3_000 });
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
    const cursor = opened(machine.openRange(getAll({ revision })));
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

async function backUp(cluster: NodeCluster, { kv }: RunningMember): Promise<ReturnType<typeof readerOf>> {
  const reader = await cluster.run(kv.admin.openBackup());
  const file: Buffer[] = [];
  for await (const piece of reader.pieces) file.push(piece);
  await reader.close();
  return readerOf(Buffer.concat(file));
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
      const file = await backUp(cluster, member);
      if (slow.ok) slow.cursor.close();
      const { machine, store } = await restoredFrom(file, { bumpRevision: 0 });
      const expected = await seen(known, member.store);
      expect(await seen(machine, store), `seed ${seed}, backup ${backup}`).toEqual(expected);
    }
    expect(cluster.fatals).toEqual([]);
  }
});

/** Returns a command that needs at most the feature level `level`. Locks never wait, because a restore drops waiters. */
function drawCommand(machine: StateMachine, random: Random, level: number, attempt: string): Command {
  const lease = BigInt(1 + random.below(3));
  const [key, id, name] = [`k${random.below(4)}`, `job${random.below(2)}`, `m${random.below(3)}`];
  const active = opened(machine.openRange(range('q/active/c/0000'))).result().kvs[0];
  const holder = machine.grants.queue(name)?.firstHolder?.attempt ?? 'absent';
  const job = { kind: 'enqueue', key: 'q/', value: id, place: 'ready/', id, maxDepth: 10 } as const;
  const token = active?.modRevision ?? 0;
  const owned = { name: random.below(2) === 0 ? name : `e${random.below(2)}`, owner: `o${random.below(2)}` };
  const expiring = { owner: owned.owner, durationMs: 60_000, mayWait: false };
  const ops: readonly TxnOp[] = [
    put(key, '1', { lease }),
    del(key),
    { kind: 'add', key, delta: 1, min: undefined, max: 3, lease: 0n, reportBounds: true },
    { kind: 'append', key: 'log/', value: attempt, lease: 0n },
    job,
    { ...job, isRerun: true },
    { kind: 'claim', key: 'q/', consumer: 'c', slot: 0, lease, token, isDone: true, id: active?.value ?? '' },
  ];
  const commands: readonly Command[] = [
    ...ops.map((op) => txn({ success: [op] })),
    grant(lease),
    { ...grant(lease), outageGraceMs: 60_000 },
    { kind: 'leaseRevoke', id: lease, isForced: true },
    acquire(attempt, lease, { names: [name], mayWait: false, lockDelayMs: random.below(2) * 60_000 }),
    acquire(attempt, lease, { names: lockNames(20, 'm'), mayWait: false }),
    release(holder),
    { ...release(holder), unlessExtended: true },
    acquire(attempt, 0n, { names: [name], ...expiring, lockDelayMs: random.below(2) * 60_000 }),
    acquire(attempt, 0n, { names: ['e0', 'e1'], ...expiring }),
    { kind: 'grantExtend', ...owned, durationMs: 120_000 },
    { kind: 'grantReleaseOwned', ...owned },
  ];
  const allowed = commands.filter((command) => levelOf(command) <= level);
  return allowed[random.below(allowed.length)] ?? expect.unreachable();
}

/** Applies a command, and returns its result, all keys and all holders, without the counters that a restore raises. */
function effectOf(machine: StateMachine, command: Command): unknown {
  const { outcome } = machine.apply(command, 0, 0);
  const { kvs } = opened(machine.openRange(getAll())).result();
  const holders = machine.grants.names().map((name) => [name, machine.grants.queue(name)?.firstHolder?.attempt]);
  const raised = new Set(['token', 'place', 'change']);
  const text = JSON.stringify({ outcome, kvs, holders }, (field, value: unknown) => {
    if (raised.has(field)) return value !== 0;
    return typeof value === 'bigint' ? String(value) : value;
  });
  return JSON.parse(text);
}

it.each(Array.from({ length: FEATURE_LEVEL - FLOOR_LEVEL + 1 }, (_, index) => FLOOR_LEVEL + index))(
  'a restored cluster and its original at feature level %i give the same results for further commands',
  { tags: 'expensive' },
  async (level) => {
    for (let seed = firstSeed(), last = seed + HISTORIES; seed < last; seed += 1) {
      const random = seededRandom(seed);
      const cluster = new NodeCluster(1, { seed });
      await cluster.startAll();
      const member = await cluster.untilLeader();
      const requests = new Requests({ node: member.node, clock: member.process, clusterId: 1n });
      const original = member.node.machine;
      for (let at = 0; at < STEPS; at += 1) {
        const command = drawCommand(original, random, level, `before ${at}`);
        await cluster.run(Promise.allSettled([requests.proposeForHeader(command, undefined)]));
      }
      const { machine: restored } = await restoredFrom(await backUp(cluster, member), { bumpRevision: 0 });
      for (const { id, outageGraceMs } of original.leases.all())
        expect(restored.leases.get(id)?.outageGraceMs).toBe(outageGraceMs);
      for (let at = 0; at < STEPS; at += 1) {
        const command = drawCommand(original, random, original.level, `after ${at}`);
        expect(effectOf(restored, command), `seed ${seed}, step ${at}`).toEqual(effectOf(original, command));
      }
      expect(restored.level).toBe(level);
    }
  },
);
