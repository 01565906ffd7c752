import { describe, expect, it } from 'vitest';
import {
  judge,
  NO_RUNS,
  type Run,
  RUNS_MAX,
  withoutExpiries,
  withRun,
} from '../../../../server/member/work/run-history.ts';

/**
 * Parses runs that follow each other, each with a new token. A step is an end and its duration in seconds, and `+N` adds a
 * delay. `death` is the expiry of a process that started with its run, and `kill` that of one that ran from the start.
 * `idle` is a time without a run, and `stop` an open run that has ended.
 */
function play(script: string) {
  let now = 1_000;
  const runs: Run[] = [];
  for (const step of script.split(', ')) {
    const [word = '', seconds, delay] = step.split(' ');
    const times = { token: runs.length + 1, startedAt: now, endedAt: now + Number(seconds) * 1_000 };
    const holder = { lease: BigInt(times.token), client: 'a', since: word === 'kill' ? 0 : now };
    if (word === 'kill' || word === 'death') runs.push({ ...times, end: 'expiry', holder });
    else if (word !== 'idle')
      runs.push({
        ...times,
        end: word === 'stop' ? 'open' : (word as Run['end']),
        delayMs: Number(delay ?? 0) * 1_000,
      });
    now = times.endedAt;
  }
  return { runs, moment: { now, isRunning: /open \S+$/.test(script) } };
}

const times = (count: number, steps: string): string => Array.from({ length: count }, () => steps).join(', ');

/** The runs, and the number of failed runs in the finding, or 0 without a finding. */
const TABLE: readonly (readonly [string, number])[] = [
  ['error 1, error 1', 0],
  ['error 1, error 1, error 1', 3],
  ['error 1, stall 5, death 1', 3],
  [times(21, 'death 1'), 21],
  ['error 1, stop 1, error 1, stop 1', 0],
  ['error 1, stop 1, error 1, stop 1, error 1, stop 1', 3],
  ['error 1, error 1, return 0, error 1', 0],
  ['error 1, error 1, error 1, return 0', 0],
  // A run of ten minutes starts a new series.
  ['error 1, error 1, error 599', 3],
  ['error 1, error 1, error 600, error 1', 0],
  ['error 600, error 1, error 1', 3],
  ['error 600, error 1, error 1, open 10', 0],
  ['error 1, error 1, death 600, error 1, error 1', 0],
  // Recovery takes twice as long as the longest failed run, from 10 s to ten minutes.
  ['error 1, error 1, error 1, open 9.9', 3],
  ['error 1, error 1, error 1, open 10', 0],
  ['error 30, error 0, error 0, open 59', 3],
  ['error 30, error 0, error 0, open 60', 0],
  ['error 0, error 0, error 0, error 30, error 0, open 30', 5],
  [`error 30, ${times(2 * RUNS_MAX, 'error 0')}, open 59`, 2 * RUNS_MAX + 1],
  ['error 500, error 0, error 0, open 599', 3],
  ['error 500, error 0, error 0, open 600', 0],
  ['error 1, error 1, stop 10, error 1', 0],
  ['error 1, error 1, error 1, idle 80000', 3],
  // A stall needs a successor within a minute.
  ['stall 5, idle 59', 0],
  ['stall 5, idle 60', 1],
  ['stall 5 +300, idle 359', 0],
  ['stall 5 +300, idle 360', 1],
  ['stall 5, idle 59, open 5', 0],
  ['stall 5, idle 59, stop 1, idle 600', 0],
  ['stall 900, idle 60', 1],
  ['stall 30, idle 60, open 59', 1],
  ['stall 30, idle 60, open 60', 0],
  ['stall 30, idle 60, stall 30', 2],
  ['error 1, idle 600', 0],
  // A rolling deploy kills each old process once.
  ['kill 60, kill 60, kill 60, open 59', 3],
  ['kill 60, kill 60, kill 60, open 60', 0],
  [`${times(30, 'kill 60')}, open 1`, 0],
  [`${times(5, 'kill 60')}, open 1`, 0],
  [`${times(5, 'kill 60')}, idle 1`, 5],
  [`${times(5, 'kill 60')}, death 60, open 1`, 6],
  [`${times(5, 'kill 60')}, error 0, open 1`, 6],
  [`${times(3, 'kill 60')}, death 300, kill 60, kill 60, open 60`, 0],
];

describe('the history of runs', () => {
  it.each(TABLE)('%s: %i', (script, count) => {
    const { runs, moment } = play(script);
    // Reports can be repeated, and those of the newest runs can arrive in any order.
    const orders = [runs, runs.flatMap((run) => [run, run]), ...(runs.length <= RUNS_MAX ? [runs.toReversed()] : [])];
    for (const order of orders) {
      const history = order.reduce(withRun, NO_RUNS);
      const { series, isFailing } = judge(history, moment);
      expect(isFailing ? series?.count : 0).toBe(count);
      expect(history.runs.length).toBeLessThanOrEqual(RUNS_MAX);
    }
  });

  it('starts a series at the first of the errors under one token, as those of a partition are', () => {
    const seriesOf = (script: string) => {
      const { runs, moment } = play(script);
      const retries = runs.map((run) => ({ ...run, token: 1, failures: run.token }));
      return judge(retries.reduce(withRun, NO_RUNS), moment).series;
    };
    expect(seriesOf('error 1, error 1, idle 60, error 1')).toMatchObject({ count: 3, startedAt: 2_000 });
    expect(seriesOf('error 1, error 600, error 1')?.startedAt).toBe(602_000);
  });

  const countOf = (...runs: readonly Partial<Run>[]): number | undefined => {
    const whole = runs.map((run): Run => ({ token: 1, end: 'error', startedAt: 0, endedAt: 1, ...run }));
    return judge(whole.reduce(withRun, NO_RUNS), { now: 2, isRunning: false }).series?.count;
  };

  it('counts a term once that has both an error and a stall or an expiry', () => {
    expect(countOf({ end: 'stall' }, {}, { end: 'expiry' })).toBe(1);
  });

  it('counts the errors of one owner, and continues the series if a run fails after its recovery', () => {
    const recovered = { end: 'open', endedAt: 20_000 } as const;
    expect(countOf({ failures: 1 }, { failures: 4 }, { token: 2, failures: 2 })).toBe(6);
    expect(countOf({ failures: 3 }, recovered)).toBeUndefined();
    expect(countOf({ failures: 3 }, recovered, { failures: 4 })).toBe(4);
    expect(countOf({ failures: 3 }, { failures: 1, endedAt: 600_000 }, { failures: 2 })).toBe(2);
  });

  it('keeps the delay of a stall whose report is repeated after its term', () => {
    const stall: Run = { token: 1, end: 'stall', startedAt: 0, endedAt: 0, delayMs: 300_000 };
    const history = [stall, { ...stall, startedAt: 310_000, endedAt: 310_000, delayMs: 0 }].reduce(withRun, NO_RUNS);
    expect([359_000, 360_000].map((now) => judge(history, { now, isRunning: false }).isFailing)).toEqual([false, true]);
  });

  it('takes back the expiries of returned clients', () => {
    const { runs, moment } = play('death 1, death 1, death 1');
    const history = withoutExpiries(runs.reduce(withRun, NO_RUNS), new Set([2n]));
    expect(judge(history, moment)).toMatchObject({ series: { count: 2 }, isFailing: false });
  });
});
