/** The leader appends no command that would exhaust the heap of any member. */
import { afterEach, describe, expect, it } from 'vitest';
import { HeapAccount } from '../../../../server/lib/heap-account.js';
import { roomFor } from '../../../../server/lib/memory-budget.js';
import { QuorateError } from '../../../../server/lib/quorate-error.js';
import { encodeCommand } from '../../../../server/node/codec/command-codec.js';
import { GROWTH_PER_BYTE_MAX, growthOf } from '../../../../server/state/command-growth.js';
import type { TxnOp } from '../../../../server/state/model/command.js';
import { StateMachine } from '../../../../server/state/state-machine.js';
import { del, put, txn } from '../../state/commands.js';
import { acquire, release } from '../../state/grant-commands.js';
import { NodeCluster, type RunningMember } from '../node-cluster.js';

const SMALL = 1_000_000;
const VALUE = 'x'.repeat(2_000);

let cluster: NodeCluster;
afterEach(() => expect(cluster.fatals).toEqual([]));

/** Starts three members. Member 3 has a small heap, and does not lead. */
async function start(): Promise<{ leader: RunningMember; small: HeapAccount }> {
  cluster = new NodeCluster(3);
  const small = new HeapAccount(SMALL);
  cluster.heapOf = (id) => (id === 3n ? small : new HeapAccount(100 * SMALL));
  await cluster.startAll();
  cluster.member(1n).node.campaign();
  const leader = await cluster.untilLeader();
  await cluster.clock.advance(1_000);
  expect(leader.node.id).toBe(1n);
  return { leader, small };
}

const codeOf = (work: Promise<unknown>): Promise<string> =>
  work.then(
    () => 'ok',
    (error: unknown) => (error instanceof QuorateError ? error.code : String(error)),
  );

async function repeatUntilRefused(request: (n: number) => Promise<unknown>): Promise<{ count: number; code: string }> {
  for (let count = 0; count < 1_000; count += 1) {
    const code = await cluster.run(codeOf(request(count)));
    if (code !== 'ok') return { count, code };
  }
  throw new Error('no request was refused');
}

describe('WriteAdmission', () => {
  it('refuses the part of a burst that does not fit into the smallest heap, through any member', async () => {
    const { small } = await start();
    const puts = Array.from({ length: 900 }, (_, n) =>
      cluster.member(BigInt(1 + (n % 3))).kv.put(put(`key ${n}`, VALUE)),
    );
    const codes = await cluster.run(Promise.all(puts.map(codeOf)));
    await cluster.quiet();
    expect(new Set(codes)).toEqual(new Set(['ok', 'NO_SPACE']));
    expect(roomFor('data', small)).toBeGreaterThanOrEqual(0);
    const stored = codes.filter((code) => code === 'ok').length;
    expect(cluster.running.map(({ node }) => node.machine.liveKeyCount)).toEqual([stored, stored, stored]);
  });

  it('delays a burst of overwrites that would not fit if they were new keys, and refuses none', async () => {
    await start();
    const puts = Array.from({ length: 900 }, (_, n) => cluster.member(BigInt(1 + (n % 3))).kv.put(put('key', VALUE)));
    expect(new Set(await cluster.run(Promise.all(puts.map(codeOf))))).toEqual(new Set(['ok']));
    await cluster.quiet();
    expect(cluster.member(3n).node.machine.revision).toBe(901);
  });

  it('refuses puts, then locks and leases, then sessions, and never a delete or a release', async () => {
    const { leader, small } = await start();
    const { kv, leases, grants, sessions } = cluster.member(2n);
    await cluster.run(leases.grant({ id: 7n, ttl: 600n }));
    const lock = (n: number) => grants.acquire(acquire(`attempt ${n}`, 7n, { names: [`lock ${n}`] }));
    const refused = { count: expect.toSatisfy((count: number) => count > 5), code: 'NO_SPACE' };
    expect(await repeatUntilRefused((n) => kv.put(put(`key ${n}`, VALUE)))).toEqual(refused);
    expect(await repeatUntilRefused(lock)).toEqual(refused);
    expect((await repeatUntilRefused(() => leases.grant({ id: 0n, ttl: 600n }))).code).toBe('NO_SPACE');
    expect(await repeatUntilRefused((n) => sessions.register(`client ${n}`))).toEqual(refused);
    await cluster.quiet();
    expect(roomFor('access', small)).toBeGreaterThanOrEqual(0);
    await expect(cluster.run(leader.kv.put(put('k', 'v')))).rejects.toThrow(
      /needs \d+ bytes, and the heap of .*3 has room for 0 of its 1000000/,
    );
    for (const request of [
      () => lock(0),
      () => grants.release(release('attempt 0')),
      () => kv.deleteRange(del('key', 'kez')),
    ])
      expect(await cluster.run(codeOf(request()))).toBe('ok');
    expect(await cluster.run(codeOf(kv.put(put('k', VALUE))))).toBe('ok');
  });

  it("counts what a follower's clients retain", async () => {
    const { leader, small } = await start();
    expect(small.tryRetain(0.55 * SMALL)).toBe(true);
    await cluster.clock.advance(2_000);
    expect((await repeatUntilRefused((n) => leader.kv.put(put(`key ${n}`, VALUE)))).count).toBeLessThan(10);
  });

  it('is not limited by a member that is down', async () => {
    const { leader } = await start();
    await repeatUntilRefused((n) => leader.kv.put(put(`key ${n}`, VALUE)));
    cluster.crash(3n);
    await cluster.clock.advance(11_000);
    expect(await cluster.run(codeOf(leader.kv.put(put('k', VALUE))))).toBe('ok');
  });

  it.each<TxnOp>([
    { kind: 'append', key: 'a', value: '', lease: 0n },
    { kind: 'enqueue', key: 'a', value: '', place: '', id: 'a', maxDepth: 1 },
    put('a'),
  ])('need not decode an entry to bound the growth of the shortest $kind', (op) => {
    const command = txn(Array.from({ length: 1_000 }, () => op));
    const { length } = encodeCommand({ member: 1n, boot: 1, seq: 1 }, command);
    expect(growthOf(command, StateMachine.create({ members: [] }))?.bytes).toBeLessThan(length * GROWTH_PER_BYTE_MAX);
  });
});
