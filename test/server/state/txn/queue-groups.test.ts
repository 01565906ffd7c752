import { describe, expect, it, vi } from 'vitest';
import { GROUP_CONSUMER_START } from '../../../../common/recipes/queue-groups.ts';
import { seededRandom } from '../../../../server/lib/random.ts';
import { decodeCommand, encodeCommand } from '../../../../server/node/codec/command-codec.ts';
import { growthOf } from '../../../../server/state/command-growth.ts';
import { levelOf } from '../../../../server/state/command-level.ts';
import type { ClaimOp, DispatchOp, EnqueueOp, TxnOp } from '../../../../server/state/model/command.ts';
import { WriteSize } from '../../../../server/state/mvcc/write-size.ts';
import { GROUP_LEVEL, JOB_BYTES_MAX } from '../../../../server/state/txn/queue-writer.ts';
import { pick } from '../../../../testing/virtual/draws.ts';
import { firstSeed, runs } from '../../../harness/seed.ts';
import { del, grant, put, range, txn } from '../commands.ts';
import { MachineOnDisk } from '../machine-on-disk.ts';

/** The first letter of a job's name is its group. */
const grouped = (name: string): string => `{"group":"${name.charAt(0)}",${name}`;
const plain = (name: string): string => `{${name}`;

function move(value: string, place: string, rest: Partial<EnqueueOp> = {}): EnqueueOp {
  return { kind: 'enqueue', key: 'q/', value, place, id: '', maxDepth: 0, ...rest };
}
function add(name: string, rest: Partial<EnqueueOp> = {}): EnqueueOp {
  return move(grouped(name), 'ready/', { maxDepth: 100, maxGroupDepth: 100, ...rest });
}
function addPlain(name: string): EnqueueOp {
  return move(plain(name), 'ready/', { maxDepth: 100 });
}
function claim(consumer: string, rest: Partial<ClaimOp> = {}): ClaimOp {
  return { kind: 'claim', key: 'q/', consumer, slot: 0, lease: 1n, token: 0, isDone: false, id: '', ...rest };
}
function dispatch(rest: Partial<DispatchOp> = {}): DispatchOp {
  return { kind: 'dispatch', key: 'q/', limit: undefined, group: '', ...rest };
}

/** A queue with the consumers `c` and `d`. Any other consumer is one of 0.10.0. */
class TestQueue extends MachineOnDisk {
  constructor(level = GROUP_LEVEL) {
    super();
    this.apply({ kind: 'raiseLevel', level });
    this.apply(grant(1n));
    for (const name of ['c', 'd']) this.apply(put(`q/consumers/${name}`, GROUP_CONSUMER_START));
  }

  /** Runs `ops` in one transaction, and returns the jobs, heads and marks after it. */
  run(...ops: readonly TxnOp[]): string[] {
    expect(this.apply(txn(ops)).outcome).toMatchObject({ ok: true });
    return this.kvs('')
      .filter(({ key }) => !/^q\/(?:consumers|idle|depth|limit|ids)/.test(key))
      .map(({ key, value }) =>
        `${key.slice(2)}=${value}`.replaceAll(/\d{16}-\d{6}/g, '#').replace(/\{"group":".",/, ''),
      );
  }

  kvs(directory: string) {
    return this.range(range(`q/${directory}`, `q/${directory}\xff`), 10_000).kvs;
  }

  ack(consumer: string, rest: Partial<ClaimOp> = {}): ClaimOp {
    return claim(consumer, { token: this.kvs(`active/${consumer}/`)[0]?.modRevision ?? 0, isDone: true, ...rest });
  }

  deleteFirst(directory: string): TxnOp {
    return del(this.kvs(directory)[0]?.key ?? '');
  }
}

describe('the groups of a queue', () => {
  it('move the next job behind the ready jobs, and leave no key when they are empty', () => {
    const queue = new TestQueue();
    expect(queue.run(add('a1'), add('a2'), add('b1'), claim('c'))).toEqual([
      'active/c/0000=a1',
      'heads/a=',
      'heads/b=',
      'ready/#/b=b1',
      'waiting/a/#=a2',
    ]);
    expect(queue.run(queue.ack('c'))).toEqual(['active/c/0000=b1', 'heads/a=', 'heads/b=', 'ready/#/a=a2']);
    expect(queue.run(queue.ack('c'))).toEqual(['active/c/0000=a2', 'heads/a=']);
    expect(queue.run(queue.ack('c'))).toEqual([]);
  });

  it.each([
    [false, ['dead/x/#=a1', 'heads/a=dead/x/#', 'waiting/a/#=a2']],
    [true, ['active/c/0000=a2', 'aside/a/dead/x/#=', 'dead/x/#=a1', 'heads/a=']],
  ])('continue after a dead letter only with leavesGroup (%s)', (leavesGroup, expected) => {
    const queue = new TestQueue();
    queue.run(add('a1'), add('a2'), claim('c'));
    expect(queue.run(queue.ack('c', { isDone: false }), move(grouped('a1'), 'dead/x/', { leavesGroup }))).toEqual(
      expected,
    );
  });

  it('restore the group that a client of 0.10.0 drops when it requeues a head or a delayed job', () => {
    const queue = new TestQueue();
    queue.run(add('a1'), add('a2'), add('a3', { place: 'delayed/1/' }), claim('c'));
    queue.run(queue.deleteFirst('active/'), move(plain('a1'), 'ready/+'));
    expect(queue.run(queue.deleteFirst('delayed/'), move(plain('a3'), 'ready/'))).toEqual([
      'heads/a=',
      'ready/+#/a=a1',
      'waiting/a/#=a2',
      'waiting/a/#=a3',
    ]);
  });

  it('keep their order behind a deleted head, until dispatch advances them', () => {
    const queue = new TestQueue();
    queue.run(add('a1'), add('a2'));
    queue.run(queue.deleteFirst('ready/'), del('q/heads/a'));
    expect(queue.run(add('a3'), claim('c'))).toEqual(['heads/a=', 'waiting/a/#=a2', 'waiting/a/#=a3']);
    expect(queue.run(dispatch({ group: 'a' }))).toEqual(['active/c/0000=a2', 'heads/a=', 'waiting/a/#=a3']);
  });

  it('give a consumer of 0.10.0 no job until the last group has ended', () => {
    const queue = new TestQueue();
    const waiting = ['heads/a=', 'ready/#/a=a1', 'ready/#={x'];
    expect(queue.run(add('a1'), claim('old'), addPlain('x'))).toEqual(waiting);
    queue.run(claim('c'));
    expect(queue.run(queue.ack('c', { lease: 0n }))).toEqual(['active/old/0000={x']);
  });

  it.each<readonly [string, readonly TxnOp[]]>([
    ['QUEUE_FULL', [add('a2', { maxGroupDepth: 1 })]],
    ['QUEUE_FULL', [add('b1', { maxGroupDepth: 1 }), add('b2', { maxGroupDepth: 1 })]],
    ['INVALID_QUEUE', [dispatch({ group: 'a/b' })]],
    ['EMPTY_KEY', [dispatch({ key: '' })]],
    ['DUPLICATE_KEY', [dispatch(), put('q/depth', '0'), put('q/limit', '1')]],
  ])('fail the whole transaction with %s (case %#)', (code, ops) => {
    const queue = new TestQueue();
    const before = queue.run(add('a1'));
    expect(queue.apply(txn([addPlain('x'), ...ops])).outcome).toMatchObject({ ok: false, code });
    expect(queue.run()).toEqual(before);
  });
});

describe('the limit of a queue', () => {
  it('bounds the active jobs, and dispatch reports that it has left free slots unfilled', () => {
    const queue = new TestQueue();
    const slots = Array.from({ length: 40 }, (_, slot) => slot);
    queue.run(dispatch({ limit: 2 }), ...slots.flatMap((slot) => [claim('c', { slot }), addPlain('x')]));
    const steps = [dispatch({ limit: 1 }), dispatch({ limit: 0 }), dispatch()].map((op) => [
      queue.apply(txn([op])).outcome,
      queue.kvs('active/').length,
    ]);
    const result = (applied: boolean) => ({ result: { results: [{ applied }] } });
    expect(steps).toMatchObject([
      [result(true), 2],
      [result(false), 34],
      [result(true), 40],
    ]);
  });

  it('passes the capacity of a stopping consumer to another, but not to a consumer of 0.10.0', () => {
    const queue = new TestQueue();
    queue.run(dispatch({ limit: 1 }), claim('a-old'), claim('c'), claim('d'), addPlain('x'), addPlain('y'));
    expect(queue.run(queue.ack('c', { lease: 0n }))).toEqual(['active/d/0000={y']);
  });
});

describe('the operations for groups and limits', () => {
  it('need feature level 10, and round-trip through the Raft log encoding', () => {
    const ops = [
      add('a1', { isRerun: true, id: 'x' }),
      move('', 'dead/x/', { leavesGroup: true }),
      dispatch(),
      dispatch({ limit: 0 }),
      dispatch({ limit: 7, group: 'a' }),
    ];
    for (const command of ops.map((op) => txn([op]))) {
      expect(levelOf(command)).toBe(GROUP_LEVEL);
      expect(decodeCommand(encodeCommand({ member: 1n, boot: 1, seq: 1 }, command)).command).toEqual(command);
    }
  });

  it('give no meaning to groups, heads and a limit below that level', () => {
    const queue = new TestQueue(GROUP_LEVEL - 1);
    queue.run(put('q/limit', '1'), put('q/heads/a'), put('q/waiting/a/1', 'a0'));
    const jobs = ['a1', 'a2', 'a3'].map((name) => move(grouped(name), 'ready/', { maxDepth: 9 }));
    queue.run(...jobs, claim('c'), claim('old'));
    expect(queue.run(queue.ack('c'))).toEqual(['active/c/0000=a3', 'active/old/0000=a2', 'heads/a=', 'waiting/a/1=a0']);
  });

  it.each(['ready/', 'delayed/0000000000000001/'])('grow the heap by no more than the estimate, at %s', (place) => {
    const queue = new TestQueue();
    const value = `{"group":"${'g'.repeat(768)}",`;
    for (const op of [add('', { value, place, id: 'x' }), add('', { value, place, id: 'y' }), dispatch({ limit: 9 })]) {
      const { machine } = queue;
      const [before, estimate] = [machine.heapBytes, growthOf(txn([op]), machine)?.bytes ?? 0];
      queue.run(op);
      expect(machine.heapBytes - before).toBeLessThanOrEqual(estimate);
    }
    expect(growthOf(txn([dispatch({ limit: 0, group: 'a' })]), queue.machine)).toBeUndefined();
  });

  it('measure a claim that closes its slot, advances a group and fills two other slots', ({ onTestFinished }) => {
    const queue = new TestQueue();
    queue.run(claim('c'), claim('d'));
    queue.run(put('q/active/old/0000', grouped('a1')), put('q/heads/a'), put('q/waiting/a/1', grouped('a2')));
    queue.run(put('q/ready/1', plain('x')));
    const addWrite = vi.spyOn(WriteSize.prototype, 'addWrite');
    onTestFinished(() => addWrite.mockRestore());
    const { events } = queue.apply(txn([queue.ack('old')]));
    expect(events).toHaveLength(9);
    expect(sum(addWrite.mock.calls.map(([, count = 1]) => count))).toBeGreaterThanOrEqual(events.length);
  });

  it('accept any keys under the prefix, and write no more than they have measured', ({ onTestFinished }) => {
    const addWrite = vi.spyOn(WriteSize.prototype, 'addWrite');
    onTestFinished(() => addWrite.mockRestore());
    const first = firstSeed();
    for (let seed = first; seed < first + runs({ always: 40, nightly: 2_000 }); seed += 1) {
      const queue = new TestQueue();
      const draw = randomOps(seed, queue);
      for (let step = 0; step < 100; step += 1) {
        const ops = draw();
        addWrite.mockClear();
        const written = queue.apply(txn(ops)).writes.filter((write) => write.kind === 'putRevision');
        const measured = addWrite.mock.calls;
        const where = `seed ${seed}, step ${step}`;
        expect(written.length, where).toBeLessThanOrEqual(sum(measured.map(([, count = 1]) => count)));
        expect(sum(written.map(({ kv }) => kv.key.length + kv.value.length)), where).toBeLessThanOrEqual(
          sum(measured.map(([bytes]) => bytes)),
        );
      }
      const before = queue.kvs('');
      queue.restart(1_000);
      expect(queue.kvs('')).toEqual(before);
    }
  });
});

const sum = (numbers: readonly number[]): number => numbers.reduce((total, one) => total + one, 0);

const LARGEST_JOB = grouped('a').padEnd(JOB_BYTES_MAX, 'x');
const JOBS = [grouped('a'), grouped('a'), grouped('b'), plain('x'), '', LARGEST_JOB, plain('x').padEnd(JOB_BYTES_MAX)];
const PLACES = ['ready/', 'ready/', 'ready/+', 'delayed/1/', 'dead/x/', 'dead/y/', 'heads/', 'active/c/', ''];
const LONG = 'k'.repeat(3_000);
const FOREIGN_KEYS = [
  ...['limit', 'depth', 'heads/a', 'heads/b', 'heads/', 'ids/x', 'ids/y', 'dead/x/1', 'aside/a/dead/x/1', 'ready/!'],
  ...['waiting/a/!', 'waiting/b/', 'idle/!', 'active/c/0000', 'active/d/0001', 'consumers/c', 'consumers/old'],
  ...[`waiting/a/!${LONG}`, `ready/!${LONG}`, `dead/x/${LONG}`],
];
const FOREIGN_VALUES = [...JOBS, '0', '1', '2', '-1', 'dead/x/1', 'heads/a', 'c/0000', LONG, `${LARGEST_JOB}x`];

/** Returns a function that draws a transaction: operations of a queue, or a write that no client of a queue makes. */
function randomOps(seed: number, queue: TestQueue): () => readonly TxnOp[] {
  const random = seededRandom(seed);
  const any = <Item>(items: readonly Item[]): Item => pick(random, items);
  const flag = (): boolean => any([true, false, false]);
  const id = (): string => any(['', 'x', 'y']);
  const ending = (): TxnOp => {
    const [consumer, slot] = [any(['c', 'd', 'old']), any([0, 1])];
    const token = queue.machine.live(`q/active/${consumer}/000${slot}`)?.modRevision ?? 0;
    return claim(consumer, { slot, token, isDone: !flag(), id: id(), lease: flag() ? 0n : 1n });
  };
  const removal = (): TxnOp => del(any([...queue.kvs('').map(({ key }) => key), 'q/none']));
  const moved = (): TxnOp => move(any(JOBS), any(PLACES), { leavesGroup: flag() });
  const added = (): TxnOp => move(any(JOBS), any(PLACES), { maxDepth: 100, id: id(), isRerun: flag() });
  const kinds: readonly (() => readonly TxnOp[])[] = [
    () => [put(`q/${any(FOREIGN_KEYS)}`, any(FOREIGN_VALUES))],
    () => [dispatch({ limit: flag() ? undefined : any([0, 1, 3]), group: any(['', 'a', 'b']) })],
    () => [removal()],
    () => [removal(), moved()],
    () => [moved()],
    () => [ending()],
    () => [ending(), moved()],
    () => [added()],
    () => [added(), added(), ending()],
  ];
  return () => any(kinds)();
}
