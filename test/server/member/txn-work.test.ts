/** A short transaction can name the same keys thousands of times. Its CPU time and its heap must stay bounded. */
import { afterAll, afterEach, beforeAll, expect, it, vi } from 'vitest';
import type { TxnOp } from '../../../server/state/model/command.ts';
import { KeyHistory } from '../../../server/state/mvcc/key-history.ts';
import { StateMachine } from '../../../server/state/state-machine.ts';
import { serveMember } from '../rpc/served-member.ts';
import { del, put, range, txn } from '../state/commands.ts';

const KEYS = 10_000;
const keyOf = (number: number): string => `k${String(number).padStart(5, '0')}`;
const repeated = (length: number, op: TxnOp) => txn(Array.from({ length }, () => ({ ...op })));

const member = await serveMember({}, afterAll);

beforeAll(async () => {
  await member.kv.txn(txn(Array.from({ length: KEYS }, (_, number) => put(keyOf(number)))));
});
afterEach(() => vi.restoreAllMocks());

it('a transaction whose nested ranges cover too many keys is rejected before it is proposed', async () => {
  const ranges = repeated(40, repeated(40, repeated(40, range('k', 'l', { countOnly: true }))));
  const { lastIndex } = member.node.status();
  const refusal = {
    code: 'TOO_MANY_OPS',
    detail: 'the ranges would examine at least 500010000 keys, at most 500000000',
  };
  await expect(member.kv.txn(ranges)).rejects.toMatchObject(refusal);
  await expect(member.kv.txn(txn([put('a')], [ranges]))).rejects.toMatchObject(refusal);
  expect(member.node.status().lastIndex).toBe(lastIndex);
});

it('only the larger branch of a transaction counts toward the limit of scanned keys', () => {
  expect(member.node.machine.rangedKeys(txn([range('k', keyOf(5))], [range('k', 'l')]), Infinity)).toBe(KEYS);
});

it('a transaction with many nested ranges yields to the event loop, and reads at one revision', async () => {
  const visits = vi.spyOn(KeyHistory.prototype, 'at');
  const count = range('k', keyOf(10), { countOnly: true });
  const reading = member.kv.replies.txn(member.node.machine.apply(repeated(40, repeated(40, count))));
  expect(visits.mock.calls.length).toBe(128 * 10);
  await member.kv.put(put(`${keyOf(0)}+`));
  expect(JSON.stringify((await reading).results).match(/"count":10\b/g)).toHaveLength(1_600);
});

it('a transaction with overlapping delete ranges processes each key once', () => {
  const command = repeated(40, del('k', 'l'));
  // The allocation of a deletion reads the key of its history once.
  const reads = vi.spyOn(KeyHistory.prototype, 'key', 'get');
  let slices = 0;
  while (slices < KEYS && member.node.machine.prepareDeletion(command, 1_000)) slices += 1;
  expect([reads.mock.calls.length, slices]).toEqual([member.node.machine.liveKeyCount, (2 * KEYS) / 1_000]);
});

it('a large transaction that deletes, recreates and deletes a key emits three distinct events', () => {
  const [machine, key] = [StateMachine.create({ members: [] }), keyOf(1)];
  for (let number = 0; number < 5; number += 1) machine.apply(put(keyOf(number), 'old'));
  const command = txn([del('k', '\0'), put(key, 'new'), del('k', '\0')]);
  for (let slices = 0; machine.prepareDeletion(command, 2); slices += 1) expect(slices).toBeLessThan(100);
  const events = machine.apply(command).events.filter(({ kv }) => kv.key === key);
  expect(events.map(({ type, revision, prevKv }) => `${type} ${revision.sub} ${prevKv?.value}`)).toEqual([
    'delete 1 old',
    'put 5 undefined',
    'delete 6 new',
  ]);
});

it('the memory estimate for a range read at an old revision includes the values to be loaded from disk', async () => {
  const { header } = await member.kv.deleteRange(del('k', keyOf(500)));
  const opened = member.node.machine.openRange(range('k', keyOf(500), { revision: header.revision - 1 }));
  if (!opened.ok) throw new Error(opened.detail);
  expect(opened.cursor.heapBytes).toBeGreaterThan(500 * 250);
  opened.cursor.close();
});
