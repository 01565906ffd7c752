/** A deletion does the same, however far it was prepared and whatever has happened since. */
import fc from 'fast-check';
import { expect, it } from 'vitest';
import type { Command } from '../../../server/state/command.js';
import { StateMachine } from '../../../server/state/state-machine.js';
import { compact, del, grant, put, revoke } from '../commands.js';
import { MachineOnDisk } from '../machine-on-disk.js';

const LEASE = 7n;
const key = fc.constantFrom(...'abcdefghijkl'.split(''));
const deletion = fc
  .tuple(key, fc.oneof(key, fc.constant('\0')), fc.boolean())
  .map(([from, end, prevKv]) => del(from, end, { prevKv }));
const write: fc.Arbitrary<Command> = fc.oneof(
  { weight: 12, arbitrary: fc.tuple(key, fc.constantFrom(0n, LEASE)).map(([one, lease]) => put(one, 'v', { lease })) },
  key.map((one) => del(one)),
  fc.integer({ min: 1, max: 30 }).map(compact),
);

it('has the outcome, events, writes and state of one that was not prepared', () => {
  const runs = fc.record({
    before: fc.array(write, { minLength: 10, maxLength: 40 }),
    command: deletion,
    slices: fc.oneof(fc.nat(3), fc.constant(100)),
    keys: fc.integer({ min: 1, max: 4 }),
    between: fc.array(write, { maxLength: 1 }),
    isRestarted: fc.boolean(),
  });
  fc.assert(
    fc.property(runs, ({ before, command, slices, keys, between, isRestarted }) => {
      const [plain, prepared] = [0, slices].map((count) => {
        const disk = new MachineOnDisk();
        for (const one of [grant(LEASE), ...before]) disk.apply(one);
        // Then the values are on the disk only.
        if (isRestarted) disk.restart();
        const { machine } = disk;
        for (let slice = 0; slice < count && machine.prepareDeletion(command, keys); slice += 1);
        disk.save(machine.compactionStep(100).writes);
        const applied = [...between, command, revoke(LEASE), del('\0', '\0')].map((one) => disk.apply(one));
        return { applied, bytes: [machine.bytes, machine.liveBytes, machine.unreadBytes] };
      });
      expect(prepared).toEqual(plain);
    }),
    { numRuns: 500 },
  );
});

it('takes a step for each slice, and changes nothing before it is applied', () => {
  const machine = StateMachine.create({ members: [] });
  for (let number = 0; number < 10; number += 1) machine.apply(put(`k${number}`, 'v'));
  const { revision, liveBytes } = machine;
  const all = del('k', 'l');
  expect(machine.prepareDeletion(all, 10)).toBe(false);
  expect([1, 2, 3, 4].map(() => machine.prepareDeletion(all, 3))).toEqual([true, true, true, false]);
  expect(machine).toMatchObject({ revision, liveBytes });
  expect(machine.apply(all).outcome).toMatchObject({ result: { deleted: 10 } });
});
