import { expect, it, vi } from 'vitest';
import { itemId } from '../../../../common/platform/item-id.ts';
import { scheduledJobStart } from '../../../../common/platform/scheduled-job-start.ts';
import { encodeSchedule, schedulePlace } from '../../../../common/recipes/queue-schedules.ts';
import { encodeJob } from '../../../../common/recipes/queue.ts';
import { REPORTS_MAX, WorkMonitor } from '../../../../server/member/work/work-monitor.ts';
import { RecipeIndex } from '../../../../server/member/recipe-index.ts';
import { systemClock } from '../../../../server/lib/clock.ts';
import { SortedKeys } from '../../../../server/lib/sorted-keys.ts';
import { StateMachine } from '../../../../server/state/state-machine.ts';

async function monitorOf(keys: Readonly<Record<string, string>>, isServing = true): Promise<WorkMonitor> {
  const machine = StateMachine.create({ members: [] });
  const flags = { lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false };
  for (const [key, value] of Object.entries(keys)) machine.apply({ kind: 'put', key, value, ...flags });
  const node = { machine, isServing, onEvents: () => undefined };
  const recipes = new RecipeIndex(node, systemClock);
  await recipes.ready();
  return new WorkMonitor({
    lostRuns: { lossesOf: async () => new Map() },
    node,
    recipes,
    times: { ageOf: (at) => (at === Infinity ? 0 : 60_000) },
    clock: systemClock,
    itemId,
    jobStart: scheduledJobStart,
  });
}

const JOB = encodeJob({ id: 'a', failures: 0, losses: 0, payload: Buffer.alloc(0) }).toString();
const many = (prefix: string, count: number): Record<string, string> =>
  Object.fromEntries(Array.from({ length: count }, (_, index) => [prefix + index, JOB]));
const cursorAt = (revision: number): string => JSON.stringify({ revision, synced: true, prefix: 'p/' });

it('WorkMonitor visits no more keys in a store with unrelated keys and a long queue', async () => {
  const visitsWith = async (count: number): Promise<number> => {
    const work = { 'feed/f/cursor': cursorAt(1), ...many('queue/q/ready/', count) };
    const monitor = await monitorOf({ ...many('a/', count), ...work, ...many('z/', count) });
    const { scan } = SortedKeys.prototype as {
      scan: (this: SortedKeys<unknown>, ...args: Parameters<SortedKeys<unknown>['scan']>) => string | undefined;
    };
    let visits = 0;
    const spy = vi.spyOn(SortedKeys.prototype, 'scan').mockImplementation(function (
      this: SortedKeys<unknown>,
      from,
      end,
      max,
      visit,
    ) {
      return scan.call(this, from, end, max, (item, key) => (visits += 1) > 0 && visit(item, key));
    });
    const { stuck } = await monitor.report().finally(() => spy.mockRestore());
    expect(stuck).toMatchObject([{ code: 'no-consumer', count }]);
    return visits;
  };
  expect(await visitsWith(3_000)).toBe(await visitsWith(2));
});

it('WorkMonitor continues the search for a change in a large prefix with the next report', async () => {
  const monitor = await monitorOf({ ...many('p/', 10_500), 'feed/f/cursor': cursorAt(10_501), 'p/z': '' });
  expect((await monitor.report()).stuck).toEqual([]);
  expect((await monitor.report()).stuck).toMatchObject([{ code: 'feed-stalled' }]);
});

it('WorkMonitor finds the overdue one among many schedules that have just become due, or wait for their job', async () => {
  const limits = { maxDepth: 100_000, maxGroupDepth: 1, lastAt: 0 };
  const stored = encodeSchedule({ timing: { every: 1_000 }, groupId: undefined, ...limits, payload: Buffer.alloc(0) });
  const keys: Record<string, string> = { 'queue/q/consumers/1': '' };
  const add = (id: string, lateMs: number): void =>
    void (keys[`queue/q/${schedulePlace(id, Date.now() - lateMs)}1`] = stored.toString());
  for (let index = 0; index < 2_500; index += 1) {
    add(`due${index}`, 0);
    add(`busy${index}`, 100_000);
    keys[`queue/q/ids/${scheduledJobStart(`busy${index}`)}1`] = '';
  }
  add('last', 200_000);
  const { stuck } = await (await monitorOf(keys)).report();
  expect(stuck).toMatchObject([{ code: 'queue-schedules-overdue', count: 1, items: [{ item: 'last' }] }]);
});

it('WorkMonitor rejects more than 1,000 revisions', async () => {
  const monitor = await monitorOf({});
  expect(() => monitor.agesOf(Array.from({ length: 1_001 }, () => 1))).toThrow('1001 revisions, and the limit is 1000');
});

it.each(['-99999999999999999999', '9'.repeat(400)])(
  'WorkMonitor ignores a delayed job without a due time',
  async (due) => {
    const monitor = await monitorOf({ [`queue/q/delayed/${due}`]: JOB });
    expect((await monitor.report()).stuck).toEqual([]);
  },
);

it('WorkMonitor marks its report as incomplete during a snapshot', async () => {
  expect((await (await monitorOf({}, false)).report()).isComplete).toBe(false);
});

it('WorkMonitor limits the reports that run at a time', async () => {
  const monitor = await monitorOf({});
  const running = Array.from({ length: REPORTS_MAX }, () => monitor.report());
  await expect(monitor.report()).rejects.toThrow('TOO_MANY_REQUESTS');
  await Promise.all(running);
  expect((await monitor.report()).isComplete).toBe(true);
});
