import { describe, expect, it } from 'vitest';
import { seededRandom } from '../../../../server/lib/random.ts';
import { decodeCommand, encodeCommand } from '../../../../server/node/codec/command-codec.ts';
import { levelOf } from '../../../../server/state/command-level.ts';
import type { ClaimOp, Command, EnqueueOp, TxnOp } from '../../../../server/state/model/command.ts';
import { JOB_BYTES_MAX } from '../../../../server/state/txn/queue-writer.ts';
import { del, grant, put, range, txn } from '../commands.ts';
import { MachineOnDisk } from '../machine-on-disk.ts';

function enqueue(value: string, rest: Partial<EnqueueOp> = {}): EnqueueOp {
  return { kind: 'enqueue', key: 'q/', value, place: 'ready/', id: '', maxDepth: 10, ...rest };
}
function claim(consumer: string, rest: Partial<ClaimOp> = {}): ClaimOp {
  return { kind: 'claim', key: 'q/', consumer, slot: 0, lease: 1n, token: 0, isDone: false, id: '', ...rest };
}
function storeWith(...ops: readonly TxnOp[]): MachineOnDisk {
  const store = new MachineOnDisk();
  for (const command of [grant(1n), ...ops.map((op) => txn([op]))])
    expect(store.apply(command).outcome).toMatchObject({ ok: true });
  return store;
}
const kvsOf = (store: MachineOnDisk) => store.range(range('q/', 'q0'), 10_000).kvs;
const contents = (store: MachineOnDisk): string[] =>
  kvsOf(store).map(({ key, value }) => `${key.slice(2).replace(/\d{16}-\d{6}/, '#')}=${value.slice(0, 10)}`);
const ack = (store: MachineOnDisk, consumer: string, rest: Partial<ClaimOp> = {}): ClaimOp => {
  const token = kvsOf(store).find(({ key }) => key === `q/active/${consumer}/0000`)?.modRevision ?? 0;
  return claim(consumer, { token, isDone: true, ...rest });
};

describe('the job queue operations enqueue and claim', () => {
  it('assign the oldest job to a consumer, and mark the consumer idle when none is left', () => {
    const store = storeWith(enqueue('1', { id: 'x' }), enqueue('2'), claim('a'));
    expect(contents(store)).toEqual(['active/a/0000=1', 'depth=2', 'ids/x=', 'ready/#=2']);
    store.apply(txn([ack(store, 'a', { id: 'x' })]));
    expect(contents(store)).toEqual(['active/a/0000=2', 'depth=1']);
    store.apply(txn([ack(store, 'a')]));
    expect(contents(store)).toEqual(['depth=0', 'idle/0000/a=a/0000']);
  });

  it('start the rerun of a completed job only from feature level 6', () => {
    const rerun = txn([enqueue('2', { id: 'x', isRerun: true })]);
    expect(levelOf(rerun)).toBe(6);
    const after = (...commands: readonly Command[]): string[] => {
      const store = storeWith(enqueue('1', { id: 'x' }), claim('a'));
      for (const command of commands) store.apply(command);
      store.apply(txn([ack(store, 'a', { id: 'x' })]));
      return contents(store);
    };
    expect(after(put('q/ids/x', '2'))).toEqual(['depth=0', 'idle/0000/a=a/0000']);
    expect(after({ kind: 'raiseLevel', level: 6 }, rerun)).toEqual(['active/a/0000=2', 'depth=1', 'ids/x=']);
  });

  it('give every consumer one job before any gets a second, and do not assign delayed jobs', () => {
    const slots = [claim('a'), claim('a', { slot: 1 }), claim('b')];
    const store = storeWith(...slots, enqueue('1'), enqueue('2'), enqueue('3', { place: 'delayed/9/' }));
    expect(contents(store)).toEqual([
      'active/a/0000=1',
      'active/b/0000=2',
      'delayed/9/#=3',
      'depth=3',
      'idle/0001/a=a/0001',
    ]);
  });

  it('skip a job with a duplicate ID without an error, even if the queue is full', () => {
    const store = storeWith(enqueue('1', { id: 'x' }));
    const { outcome } = store.apply(txn([enqueue('2', { id: 'x', maxDepth: 1 })]));
    expect(outcome).toMatchObject({ result: { results: [{ applied: false, value: 1 }] } });
  });

  it("do not complete a consumer's next job when a Txn acknowledges the previous job twice", () => {
    const store = storeWith(enqueue('1'), enqueue('2'), enqueue('3'), claim('a'));
    store.apply(txn([ack(store, 'a'), ack(store, 'a'), claim('a')]));
    expect(contents(store)).toEqual(['active/a/0000=2', 'depth=2', 'ready/#=3']);
  });

  const add = { kind: 'add', delta: 1, min: undefined, max: undefined, lease: 0n, reportBounds: false } as const;
  it.each<readonly [string, readonly TxnOp[]]>([
    ['QUEUE_FULL', [enqueue('2', { maxDepth: 1 })]],
    ['QUEUE_FULL', [enqueue('2', { maxDepth: 2 }), enqueue('3', { maxDepth: 2 })]],
    ['FENCED', [claim('a', { token: 2 })]],
    ['FENCED', [claim('a', { token: 3, lease: 9n })]],
    ['LEASE_NOT_FOUND', [claim('b', { lease: 9n })]],
    ['EMPTY_KEY', [enqueue('2', { key: '' })]],
    ['INVALID_QUEUE', [enqueue('x'.repeat(JOB_BYTES_MAX + 1))]],
    ['INVALID_QUEUE', [claim('b', { slot: 10_000 })]],
    ['INVALID_QUEUE', [claim('b', { token: 2 ** 53 })]],
    ['DUPLICATE_KEY', [claim('b'), { ...add, key: 'q/active/b/0000' }]],
  ])('fail the whole transaction and leave the queue unchanged on the error %s (case %#)', (code, ops) => {
    const store = storeWith(enqueue('1'), claim('a'));
    expect(store.apply(txn([put('other'), ...ops])).outcome).toMatchObject({ ok: false, code });
    expect(contents(store)).toEqual(['active/a/0000=1', 'depth=1']);
  });

  it("lose no job when unrelated keys were written under the queue's prefix", () => {
    const foreign = [
      put('q/ready/!', 'x'.repeat(JOB_BYTES_MAX + 1)),
      put('q/depth', 'many'),
      put('q/idle/!', 'a/0000'),
    ];
    const store = storeWith(enqueue('1'), ...foreign, claim('a'), enqueue('2'));
    expect(contents(store)).toEqual(['active/a/0000=1', 'depth=1', 'idle/!=a/0000', 'ready/!=xxxxxxxxxx', 'ready/#=2']);
  });

  it('fail with DUPLICATE_KEY if the key generated for a new job already exists', () => {
    const store = storeWith(put('q/ready/0000000000000003-000001', 'copied'));
    expect(store.apply(txn([enqueue('new')])).outcome).toMatchObject({ ok: false, code: 'DUPLICATE_KEY' });
  });

  it('keep delivering jobs in order after completed jobs have left thousands of tombstones', () => {
    const random = seededRandom(1);
    const store = storeWith(claim('a'), enqueue('0'));
    const tokenOf = () => store.range(range('q/active/a/0000'), 1).kvs[0];
    const finish = () => store.apply(txn([claim('a', { token: tokenOf()?.modRevision ?? 0, isDone: true })]));
    let added = 0;
    for (let done = 0; done < 2_000; done += 1) {
      expect(tokenOf()?.value).toBe(String(done));
      for (let count = added === done ? 1 : random.below(3); count > 0; count -= 1)
        store.apply(txn([enqueue(String((added += 1)), { maxDepth: 9_999 })]));
      finish();
    }
    store.apply(put('q/ready/0000000000001500-000001', 'again'));
    finish();
    expect(tokenOf()?.value).toBe('again');
  });

  it('require data format version 5, and round-trip through the Raft log encoding', () => {
    const commands: Command[] = [
      txn([enqueue('\xff', { id: 'x' }), del('a')]),
      txn([claim('a', { slot: 7, token: 9, isDone: true, id: 'x' })]),
    ];
    expect(commands.map(levelOf)).toEqual([5, 5]);
    expect(
      commands.map((command) => decodeCommand(encodeCommand({ member: 1n, boot: 1, seq: 1 }, command)).command),
    ).toEqual(commands);
  });
});
