/** Tests that a deletion has the same effect however far it was prepared, and whatever was applied in between. */
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import type { Command, Compare, TxnOp } from '../../../server/state/model/command.ts';
import { StateMachine } from '../../../server/state/state-machine.ts';
import { compact, del, expire, grant, put, revoke, sessionOpen, txn } from './commands.ts';
import { MachineOnDisk } from './machine-on-disk.ts';

const LEASES = [7n, 8n, 9n];
const lease = fc.constantFrom(...LEASES);
const key = fc.constantFrom(...'abcdefghijkl'.split(''));
const deletion = fc
  .tuple(key, fc.oneof(key, fc.constant('\0')), fc.boolean())
  .map(([from, end, prevKv]) => del(from, end, { prevKv }));
const leasedPut = fc.tuple(key, fc.oneof(lease, fc.constant(0n))).map(([one, id]) => put(one, 'v', { lease: id }));
const compare = fc
  .tuple(key, fc.constantFrom('equal', 'notEqual'))
  .map(([one, result]): Compare => ({ key: one, rangeEnd: '', target: 'value', result, operand: 'v' }));
const txnOf = (op: fc.Arbitrary<TxnOp>) =>
  fc
    .tuple(fc.array(op, { maxLength: 4 }), fc.array(op, { maxLength: 2 }), fc.array(compare, { maxLength: 1 }))
    .map((parts) => txn(...parts));
// A deletion without an end may cover keys that the same transaction puts.
const flatOp = fc.oneof(
  deletion,
  leasedPut,
  key.map((one) => del(one, '\0')),
  key.map((one) => del(one)),
);
const commands: Record<string, fc.Arbitrary<Command>> = {
  'range deletion': deletion,
  transaction: txnOf(fc.oneof(flatOp, flatOp, txnOf(flatOp))),
  revocation: lease.map(revoke),
  expiry: fc.array(lease, { maxLength: 4 }).map((ids) => expire(0, ...ids)),
};
const write: fc.Arbitrary<Command> = fc.oneof(
  { weight: 12, arbitrary: leasedPut },
  key.map((one) => del(one)),
  fc.integer({ min: 1, max: 30 }).map(compact),
);

it.each(Object.entries(commands))(
  'scanning the keys to delete before apply (an optimization) does not change the outcome of a random %s',
  async (_, arbitrary) => {
    const runs = fc.record({
      before: fc.array(write, { minLength: 10, maxLength: 40 }),
      command: arbitrary,
      stamp: fc.constantFrom(undefined, { session: 1, sequence: 1, settled: 0 }),
      slices: fc.oneof(fc.nat(3), fc.constant(100)),
      keys: fc.integer({ min: 1, max: 4 }),
      between: fc.array(write, { maxLength: 1 }),
      isRestarted: fc.boolean(),
    });
    await fc.assert(
      fc.property(runs, ({ before, command, slices, keys, between, isRestarted, stamp }) => {
        const [plain, prepared] = [0, slices].map((count) => {
          const disk = new MachineOnDisk();
          for (const one of [sessionOpen(), ...LEASES.map((id) => grant(id)), ...before]) disk.apply(one);
          if (isRestarted) disk.restart();
          const { machine } = disk;
          for (let slice = 0; slice < count && machine.prepareDeletion(command, keys); slice += 1);
          disk.save(machine.compactionStep(100).writes);
          const applied = [...between, command, ...LEASES.map(revoke), del('\0', '\0')].map((one) =>
            disk.apply(one, 0, one === command ? stamp : undefined),
          );
          return { applied, bytes: [machine.bytes, machine.liveBytes] };
        });
        expect(prepared).toEqual(plain);
      }),
      { numRuns: 300, seed: 1 },
    );
  },
);

it('a range delete in a Txn removes keys that the Txn has just put, even if the range was scanned before apply', () => {
  const machine = StateMachine.create({ members: [] });
  for (const one of 'bdfh') machine.apply(put(one));
  const command = txn([del('f', '\0'), put('c'), put('h'), put('a'), txn([del('b', '\0')])]);
  while (machine.prepareDeletion(command, 1));
  const { events } = machine.apply(command);
  expect(events.map(({ type, kv }) => (type === 'put' ? '+' : '-') + kv.key).join(' ')).toBe(
    '-f -h +c +h +a -b -c -d -h',
  );
  expect(events.map(({ revision }) => revision.sub)).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 8]);
});

it('the state machine scans the keys of a large delete in bounded steps before apply, without changing the state', () => {
  const machine = StateMachine.create({ members: [] });
  for (let number = 0; number < 10; number += 1) machine.apply(put(`k${number}`, 'v'));
  const { revision, liveBytes } = machine;
  const all = del('k', 'l');
  expect(machine.prepareDeletion(all, 10)).toBe(false);
  expect([1, 2, 3, 4].map(() => machine.prepareDeletion(all, 3))).toEqual([true, true, true, false]);
  expect(machine).toMatchObject({ revision, liveBytes });
  expect(machine.apply(all).outcome).toMatchObject({ result: { deleted: 10 } });
});
