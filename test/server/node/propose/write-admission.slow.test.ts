/** The leader appends no command that would exhaust the heap of any member. */
import { afterEach, describe, expect, it } from 'vitest';
import { HeapAccount } from '../../../../server/lib/heap-account.ts';
import { HEAP_GUARANTEED, roomFor } from '../../../../server/lib/memory-budget.ts';
import { AS_MEMBER } from '../../../../server/member/member.ts';
import { encodeCommand } from '../../../../server/node/codec/command-codec.ts';
import { GROWTH_PER_BYTE_MAX, growthOf } from '../../../../server/state/command-growth.ts';
import { SESSION_BYTES } from '../../../../server/state/heap-bytes.ts';
import type { TxnCommand, TxnOp } from '../../../../server/state/model/command.ts';
import { StateMachine } from '../../../../server/state/state-machine.ts';
import { codeOf } from '../../../harness/error-codes.ts';
import { del, put, range, txn } from '../../state/commands.ts';
import { acquire, release } from '../../state/grant-commands.ts';
import { NodeCluster, type RunningMember } from '../node-cluster.ts';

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

async function repeatUntilRefused(request: (n: number) => Promise<unknown>): Promise<{ count: number; code: string }> {
  for (let count = 0; count < 1_000; count += 1) {
    const code = await cluster.run(codeOf(request(count)));
    if (code !== 'ok') return { count, code };
  }
  throw new Error('no request was refused');
}

describe('memory-based admission control for writes', () => {
  it('rejects those puts of a burst that would not fit on the member with the least memory', async () => {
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

  it('accepts a whole burst of overwrites of one key, although as many new keys would not fit', async () => {
    await start();
    const puts = Array.from({ length: 900 }, (_, n) => cluster.member(BigInt(1 + (n % 3))).kv.put(put('key', VALUE)));
    expect(new Set(await cluster.run(Promise.all(puts.map(codeOf))))).toEqual(new Set(['ok']));
    await cluster.quiet();
    expect(cluster.member(3n).node.machine.revision).toBe(901);
  });

  it('as memory fills, rejects puts, then locks and leases, then new sessions, but never deletes or unlocks', async () => {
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

  it('rejects puts on the leader when a follower has reserved much of its heap for its own clients', async () => {
    const { leader, small } = await start();
    expect(small.tryRetain(0.55 * SMALL)).toBe(true);
    await cluster.clock.advance(2_000);
    expect((await repeatUntilRefused((n) => leader.kv.put(put(`key ${n}`, VALUE)))).count).toBeLessThan(10);
  });

  it('enforces the lowest heap limit of all members immediately after a leader change', async () => {
    const { leader } = await start();
    await repeatUntilRefused((n) => leader.kv.put(put(`key ${n}`, VALUE)));
    const next = cluster.member(2n);
    await cluster.clock.advance(1_000);
    cluster.cutOneWay(3n, 2n);
    await cluster.run(leader.kv.admin.moveLeader(2n, AS_MEMBER));
    expect(await cluster.run(codeOf(next.kv.put(put('one more', VALUE))))).toBe('NO_SPACE');
  });

  it('accepts a transaction that moves a large value to another key, although a copy would not fit', async () => {
    const { leader } = await start();
    const large = 'x'.repeat(SMALL / 3);
    await cluster.run(leader.kv.put(put('from', large)));
    expect(await cluster.run(codeOf(leader.kv.put(put('to', large))))).toBe('NO_SPACE');
    expect(await cluster.run(codeOf(leader.kv.txn(txn([del('from'), put('to', large)]))))).toBe('ok');
  });

  describe('when the heap is over its limit', () => {
    const claim = { kind: 'claim', key: 'q/', consumer: 'c', slot: 0, lease: 0n, isDone: true, id: 'a' } as const;
    async function overfill(): Promise<RunningMember> {
      const { leader, small } = await start();
      for (const key of ['q/active/c/0000', 'out/1', 'out/2']) await cluster.run(leader.kv.put(put(key, VALUE)));
      for (const key of ['depth', 'empty']) await cluster.run(leader.kv.put(put(key, '1')));
      await cluster.run(leader.kv.put(put('ballast', 'x'.repeat(SMALL / 5))));
      small.measured(SMALL);
      await cluster.clock.advance(2_000);
      return cluster.member(2n);
    }

    it.each<[string, string, TxnCommand]>([
      ['ok', 'drains an outbox', txn([del('out/', 'out0'), put('new', VALUE)], [range('new')])],
      ['ok', 'acknowledges a job with a smaller effect', txn([{ ...claim, token: 2 }, put('done', 'x')])],
      ['ok', 'shortens a value', txn([put('out/1', 'x')])],
      [
        'ok',
        'deletes a dead letter',
        txn([
          del('out/1'),
          { kind: 'add', key: 'depth', delta: -1, min: 0, max: undefined, lease: 0n, reportBounds: true },
        ]),
      ],
      ['NO_SPACE', 'deletes less than it adds', txn([del('out/1'), put('new', VALUE)])],
      ['NO_SPACE', 'deletes one key twice', txn([del('out/1'), del('out/', 'out/2'), put('new', VALUE)])],
      ['NO_SPACE', 'deletes a missing key', txn([del('out/0'), put('new', 'x')])],
      ['NO_SPACE', 'keeps a value', txn([put('out/1', '', { ignoreValue: true }), put('new', 'x')])],
      ['NO_SPACE', 'deletes in its other branch', txn([put('new', 'x')], [del('out/', 'out0')])],
    ])(
      'requires a transaction to free as much memory as it adds (returns %s if the transaction %s)',
      async (code, _, command) => {
        const { kv } = await overfill();
        expect(await cluster.run(codeOf(kv.txn(command)))).toBe(code);
      },
    );

    it('opens sessions up to their guaranteed share, so that a client can delete keys', async () => {
      const { kv, sessions } = await overfill();
      const opened = await repeatUntilRefused(() => sessions.register(''));
      expect(opened).toEqual({ count: Math.floor((SMALL * HEAP_GUARANTEED) / SESSION_BYTES), code: 'NO_SPACE' });
      expect(await cluster.run(codeOf(kv.deleteRange(del('ballast'))))).toBe('ok');
    });

    it('accepts only one of three concurrent transactions that delete the same keys to make room for a put', async () => {
      const { kv } = await overfill();
      const txns = [1, 2, 3].map((n) => codeOf(kv.txn(txn([del('out/', 'out0'), put(`new ${n}`, VALUE)]))));
      expect((await cluster.run(Promise.all(txns))).sort()).toEqual(['NO_SPACE', 'NO_SPACE', 'ok']);
    });
  });

  it('ignores the heap limit of a member that is down', async () => {
    const { leader } = await start();
    await repeatUntilRefused((n) => leader.kv.put(put(`key ${n}`, VALUE)));
    cluster.crash(3n);
    await cluster.clock.advance(11_000);
    expect(await cluster.run(codeOf(leader.kv.put(put('k', VALUE))))).toBe('ok');
  });

  it.each<TxnOp>([
    { kind: 'append', key: 'a', value: '', lease: 0n },
    { kind: 'enqueue', key: 'a', value: '', place: '', id: 'a', maxDepth: 1 },
    { kind: 'enqueue', key: 'a', value: '{"group":"a",', place: '', id: 'a', maxDepth: 1 },
    { kind: 'dispatch', key: 'a', limit: 1, group: '' },
    put('a'),
  ])('estimates the memory of many tiny $kind operations at less than a fixed multiple of their encoded size', (op) => {
    const command = txn(Array.from({ length: 1_000 }, () => op));
    const { length } = encodeCommand({ member: 1n, boot: 1, seq: 1 }, command);
    expect(growthOf(command, StateMachine.create({ members: [] }))?.bytes).toBeLessThan(length * GROWTH_PER_BYTE_MAX);
  });
});
