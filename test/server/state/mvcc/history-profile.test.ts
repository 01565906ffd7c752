import { expect, it } from 'vitest';
import { seededRandom } from '../../../../server/lib/random.ts';
import { StateMachine } from '../../../../server/state/state-machine.ts';
import { compact, del, put, txn } from '../commands.ts';

function gainsOf(machine: StateMachine) {
  const profile = machine.openHistoryProfile();
  while (profile.step(7));
  return profile.gains();
}

it.each([1, 2, 3])(
  'the estimator of compaction savings predicts exactly the bytes that each compaction frees (seed %d)',
  (seed) => {
    const random = seededRandom(seed);
    const machine = StateMachine.create({ members: [] });
    const key = (): string => `key ${random.below(40)}`;
    for (let n = 0; n < 600; n += 1) {
      const writes = [put(key(), 'x'.repeat(random.below(300))), del(key()), txn([del('key 3', '\0'), put('key 5')])];
      machine.apply(writes[random.below(5) % 3] ?? del(key()));
    }
    const before = { bytes: machine.bytes, heapBytes: machine.heapBytes };
    const gains = gainsOf(machine);
    expect(gains.length).toBeGreaterThan(100);
    for (const { revision, ...freed } of gains) {
      machine.apply(compact(revision));
      while (!machine.compactionStep(5).done);
      expect({ bytes: before.bytes - machine.bytes, heapBytes: before.heapBytes - machine.heapBytes }).toEqual(freed);
    }
    expect(gainsOf(machine)).toEqual([]);
  },
);

it('the estimator of compaction savings stays accurate when it samples a key with 100,000 versions', () => {
  const machine = StateMachine.create({ members: [] });
  for (let n = 0; n < 100_000; n += 1) machine.apply(put('hot', 'value'));
  const half = gainsOf(machine).find(({ revision }) => revision >= 50_000);
  expect((half?.bytes ?? 0) / machine.bytes).toBeCloseTo(0.5, 2);
});
