import { expect, it, vi } from 'vitest';
import { TestClock } from '../../../../server/index.ts';
import { LostRuns } from '../../../../server/member/work/lost-runs.ts';
import { StateMachine } from '../../../../server/state/state-machine.ts';

const KEYS = ['cron/sync/live/2027-01-01T00:00:00.000Z'];

it('waits once for a hung disk, and reads again after the read has failed', async () => {
  const clock = new TestClock();
  const read = Promise.withResolvers<never>();
  const readRevisions = vi.fn<() => Promise<never>>(() => read.promise);
  const lostRuns = new LostRuns({
    node: { machine: StateMachine.create({ members: [] }) },
    store: { readRevisions },
    clock,
  });
  const first = lostRuns.lossesOf(KEYS);
  await clock.advance(1_000);
  expect([(await first).size, (await lostRuns.lossesOf(KEYS)).size]).toEqual([0, 0]);
  expect(readRevisions).toHaveBeenCalledTimes(1);
  read.reject(new Error('EIO'));
  await clock.advance(1);
  expect((await lostRuns.lossesOf(KEYS)).size).toBe(0);
  expect(readRevisions).toHaveBeenCalledTimes(2);
});
