/** The chart data of members, and its combination for the Overview, on a virtual clock. */
import { describe, expect, it } from 'vitest';
import { combineLoad } from '../../../console/api/charts.ts';
import { LOAD_PERIODS_MAX, LoadHistory } from '../../../server/member/diagnosis/load-history.ts';
import { Stats } from '../../../server/stats/stats.ts';
import { TestClock } from '../../../server/testing/test-clock.ts';

const NOW = 1_800_000_004_000;

function startMember(clock: TestClock, earlierRequests = 0) {
  const stats = new Stats(clock);
  const serve = (count: number): void => {
    const method = stats.calls.method('/Put', 'unary');
    for (let done = 0; done < count; done += 1) method.end(0, 4, false, 0, { address: () => '' });
  };
  serve(earlierRequests);
  const history = new LoadHistory({ clock, stats, lockWaiters: () => 3 });
  history.start();
  return { serve, history, stats };
}

/** Lets each member serve ten requests per second. */
async function run(clock: TestClock, seconds: number, ...members: ReturnType<typeof startMember>[]): Promise<void> {
  for (let second = 0; second < seconds; second += 1) {
    for (const { serve } of members) serve(10);
    await clock.advance(1_000);
  }
}

describe('the charts of the Overview', () => {
  it('cover the last hour in bounded memory and a small response', async () => {
    const clock = new TestClock();
    const member = startMember(clock);
    await run(clock, 4_003, member);
    member.stats.syncs.add(2);
    const periods = member.history.periods();
    const sample = combineLoad([periods, periods, periods], 3, NOW);
    expect(periods).toHaveLength(LOAD_PERIODS_MAX);
    expect(NOW - sample.fromMs).toBeGreaterThanOrEqual(3_590_000);
    expect([sample.requests, sample.latencyMs, sample.lockWaiters].map((all) => [...new Set(all)])).toEqual([
      [30],
      [4],
      [3],
    ]);
    expect([sample.syncMs[0], sample.syncMs.at(-1), sample.isPartial]).toEqual([null, 2, false]);
    expect(JSON.stringify(sample).length).toBeLessThan(2_500);
  });

  it('have no spike where a member restarted, and no dip at the end', async () => {
    const clock = new TestClock();
    const steady = startMember(clock);
    await run(clock, 303, steady);
    const restarted = startMember(clock, 5_000);
    await run(clock, 98, steady, restarted);
    const { requests, isPartial } = combineLoad([restarted.history.periods(), steady.history.periods(), []], 3, NOW);
    expect([[...new Set(requests)], requests.at(-1), isPartial]).toEqual([[10, 20], 20, true]);
  });

  it('spread the requests of a stalled member over the stall', () => {
    const stall = {
      ageMs: 0,
      durationMs: 100_000,
      requests: 1_000,
      timedRequests: 0,
      requestMs: 0,
      syncMs: 0,
      lockWaiters: 0,
    };
    expect(combineLoad([[stall]], 1, NOW).requests).toEqual(Array(11).fill(10));
  });

  it('are empty if no member has data', () => {
    expect(combineLoad([[]], 1, NOW)).toMatchObject({ requests: [], lockWaiters: [] });
  });
});
