/** The promises of `table.ts` hold for other numbers of items and workers, other timeouts, and slower faults. */
import { describe, expect, it } from 'vitest';
import { isLive } from '../../../../../client/index.ts';
import { HUNG_ITEMS_MAX } from '../../../../../client/recipes/sets/engine/hung-callbacks.ts';
import { isNightly } from '../../../../harness/seed.ts';
import { FAULTS, startFleet } from '../fleet.ts';
import {
  checkBrokenItem,
  checkBrokenWorkers,
  checkDatabaseOutage,
  checkDeploy,
  MINUTE,
  type Shape,
  storedFailuresMin,
} from './table.ts';

const upToAMinute = (index: number): number => (index * 7_919) % MINUTE;
const SHAPES: Record<string, Partial<Shape>> = {
  '302 new items': { count: 302, ageMs: 0 },
  'runs of five minutes': { ageMs: 5 * MINUTE },
  'a progressTimeout of 2 s': { progressTimeout: 2_000, count: 14 },
  'a progressTimeout of 60 s': { progressTimeout: MINUTE },
  'faults that take 30 s': { noticeMsOf: () => 30_000 },
  'faults that take up to a minute': { noticeMsOf: upToAMinute },
  'two workers': { workerCount: 2, count: 31 },
  'ten workers': { workerCount: 10, count: 52 },
  'two items': { count: 2 },
  'four items': { count: 4 },
  'a rebalanceDelay': { rebalanceDelay: MINUTE },
  'a join': { event: 'join' },
  'a crash': { event: 'crash' },
  'a crash and a rebalanceDelay': { event: 'crash', rebalanceDelay: MINUTE },
};
const KINDS = [
  ...FAULTS.map((fault) => ({ noun: 'items', fault })),
  ...FAULTS.map((fault) => ({ noun: 'partitions', fault })),
] as const;

/** The nightly run has every combination. Otherwise the kinds take turns. */
const shapesOf = (kind: (typeof KINDS)[number]): readonly string[] =>
  Object.keys(SHAPES).filter((_, place) => isNightly || KINDS[(place + 1) % KINDS.length] === kind);

describe.each(KINDS)('$noun with the fault $fault', (kind) => {
  const { noun, fault } = kind;
  describe.each(shapesOf(kind))('and %s', (name) => {
    const isPartitions = noun === 'partitions';
    const shape = { count: 32, ageMs: 11 * MINUTE, isPartitions, ...SHAPES[name] };
    it('one broken item', () => checkBrokenItem(shape, fault));
    it('one broken worker', () => checkBrokenWorkers(shape, fault));
    const hasThirdWorker = shape.workerCount !== 2 && shape.event !== 'crash';
    it.each(hasThirdWorker ? [[['a', 'b']]] : [])('the broken workers %j', (names) =>
      checkBrokenWorkers(shape, fault, names),
    );
    // A partition does not run beside its hung callback.
    const outagesMs = isPartitions && fault === 'block' ? [] : [10_000, 3 * MINUTE];
    it.each(outagesMs)('a database outage of %i ms', (ms) => checkDatabaseOutage(shape, fault, ms));
    const deploys = shape.event === undefined && shape.rebalanceDelay === undefined ? [true, false] : [];
    it.each(deploys)('a rolling deploy (surge: %s)', (isSurge) => checkDeploy(shape, fault, isSurge));
  });
});

describe.each(FAULTS)('an item with the fault %s', (fault) => {
  it.each([5_000, MINUTE, 3 * MINUTE])(
    'after %i ms of each run keeps restarting, and restarts no other',
    async (ms) => {
      const { set, world, startsIn } = await startFleet(32, { noticeMsOf: () => ms });
      await startsIn(11 * MINUTE);
      world.faultOf = (key) => key === 't1' && fault;
      const starts = await startsIn(20 * MINUTE);
      expect(new Set(starts.map(({ key }) => key))).toEqual(new Set(['t1']));
      expect(starts.length).toBeGreaterThanOrEqual(Math.floor((20 * MINUTE) / (ms + MINUTE)));
      expect((await set.status('t1'))?.failures).toBeGreaterThanOrEqual(storedFailuresMin(starts.length, fault));
    },
  );
});

it('a worker with too many hung callbacks needs a restart, and still retries the items that have none', async () => {
  const count = HUNG_ITEMS_MAX / 4;
  const { workers, world, working, add, startsIn } = await startFleet(count, {
    workerCount: 1,
    progressTimeout: 5_000,
  });
  world.faultOf = () => 'block';
  expect((await startsIn(2 * MINUTE)).length).toBeLessThan(HUNG_ITEMS_MAX);
  expect(isLive(workers.a.client)).toBe(false);
  world.faultOf = () => 'hang';
  await startsIn(3_000, () => add(1));
  world.faultOf = () => false;
  await startsIn(10_000);
  expect([...working.keys()]).toEqual([`t${count + 1}`]);
});
