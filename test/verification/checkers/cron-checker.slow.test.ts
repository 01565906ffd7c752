import { describe, expect, it } from 'vitest';
import { checkCronLiveness } from './cron-liveness.ts';
import { checkSchedule, type CronContext } from './cron-checker.ts';
import type { CronStart, CronWrite } from './cron-record.ts';
import { cronHistoryFrom } from './cron-history.ts';

const START = Date.UTC(2020, 0, 1);
const slotAt = (second: number): string => new Date(START + second * 1_000).toISOString();
const context: CronContext = { earlyMs: () => 50, wasTaken: () => false };

/** Builds a schedule's log for a test. Times are in seconds since the start. */
class Log {
  readonly writes: CronWrite[] = [];
  readonly starts: CronStart[] = [];
  #claims = 0;

  constructor(options: object = {}) {
    const spec = { rule: '*/10 * * * * *', missed: 'once', overlap: 'forbid', retries: 0, spread: 0, ...options };
    this.#write(1, { spec: JSON.stringify({ ...spec, since: slotAt(1) }), last: `${slotAt(1)} {"claim":"first"}` });
  }

  claim(at: number, slot: number, attempt = 1, by = 'a'): this {
    this.#claims += 1;
    const claim = `c${this.#claims}`;
    const record = JSON.stringify({ claim, attempt, by, state: 'running' });
    return this.#write(at, { last: `${slotAt(slot)} {"claim":"${claim}"}`, [`runs/${slotAt(slot)}`]: record });
  }

  changeRule(at: number, rule: string, next: number): this {
    const spec = JSON.stringify({ rule, missed: 'once', since: slotAt(at) });
    return this.#write(at, { spec, last: `${slotAt(1)} {"claim":"first","next":"${slotAt(next)}"}` });
  }

  end(at: number, slot: number, state: string, attempt = 1): this {
    const record = JSON.stringify({ claim: `c${this.#claims}`, attempt, by: 'a', state });
    return this.#write(at, { [`runs/${slotAt(slot)}`]: record });
  }

  start(at: number, slot: number, token: number, changes: Partial<CronStart> = {}): this {
    const start = { schedule: 'job', slot: START + slot * 1_000, attempt: 1, token, by: 'a', besides: [], ...changes };
    this.starts.push({ ...start, at: START + at * 1_000 });
    return this;
  }

  /** Runs the checker and returns its violations. */
  check(parts: Partial<CronContext> = {}): readonly string[] {
    const history = cronHistoryFrom('job', this.writes);
    return checkSchedule(history, this.starts, { ...context, ...parts }).map(({ checker }) => checker);
  }

  idle(from: number, until: number): readonly string[] {
    const calm = { from: START + from * 1_000, until: START + until * 1_000, takenUpMs: 5_000 };
    const instances = [{ name: 'dead', from: START, until: START + 12_000 }];
    return checkCronLiveness(cronHistoryFrom('job', this.writes), this.starts, instances, calm);
  }

  #write(at: number, values: Readonly<Record<string, string>>): this {
    const revision = this.writes.length + 2;
    for (const [key, value] of Object.entries(values)) {
      this.writes.push({ schedule: 'job', revision, at: START + at * 1_000, key, value });
    }
    return this;
  }
}

describe('the history checker for distributed cron jobs', () => {
  it('accepts a valid history with a failed run and its retry', () => {
    const log = new Log({ retries: 1 }).claim(10, 10).start(10.1, 10, 5).end(10.2, 10, 'failed');
    log.claim(11.3, 10, 2).start(11.4, 10, 7, { attempt: 2 }).end(11.5, 10, 'succeeded', 2).claim(20, 20);
    expect(log.check()).toEqual([]);
  });
});

describe('the history checker for distributed cron jobs detects', () => {
  it.each([
    ['a scheduled run that starts twice', new Log().claim(10, 10).start(10, 10, 5).start(11, 10, 6), ['cron-once']],
    [
      'a run that is dropped by a change of the cron expression',
      new Log().changeRule(17, '*/5 * * * * *', 20),
      ['cron-given-up'],
    ],
    [
      'a run that a new cron expression schedules in the past',
      new Log().changeRule(17, '*/5 * * * * *', 10).claim(17, 15),
      ['cron-claim'],
    ],
    ['a run that starts without being claimed', new Log().start(10, 10, 5), ['cron-once']],
    [
      'a run on an instance that did not claim it',
      new Log().claim(10, 10).start(10, 10, 5, { by: 'b' }),
      ['cron-once'],
    ],
    ['a run that is claimed twice', new Log().claim(10, 10).claim(11, 10), ['cron-claim']],
    ['more retries than configured', new Log().claim(10, 10).end(11, 10, 'failed').claim(12, 10, 2), ['cron-claim']],
    [
      'a retry of a successful run',
      new Log({ retries: 1 }).claim(10, 10).end(11, 10, 'succeeded').claim(12, 10, 2),
      ['cron-claim'],
    ],
    ['a run that is claimed before it is due', new Log().claim(10, 20), ['cron-claim']],
    [
      'a skipped run although all missed runs must be caught up',
      new Log({ missed: { all: 2 } }).claim(20, 20),
      ['cron-claim'],
    ],
    ['a run at a time outside the cron expression', new Log().claim(12, 12), ['cron-claim']],
    [
      'an older run that starts after a newer run',
      new Log().claim(10, 10).claim(20, 20).start(20, 20, 5).start(21, 10, 6),
      ['cron-order'],
    ],
    [
      'fencing tokens that do not increase',
      new Log().claim(10, 10).claim(20, 20).start(10, 10, 5).start(20, 20, 4),
      ['cron-order'],
    ],
    [
      'a run marked as overlapped without an overlap',
      new Log().claim(10, 10).end(11, 10, 'overlapped'),
      ['cron-given-up'],
    ],
    ['a run marked as missed although it is on time', new Log().claim(10, 10).end(19, 10, 'missed'), ['cron-given-up']],
  ])('%s', (_, log, found) => expect(log.check()).toEqual(found));

  it('two concurrent runs, unless the schedule allows overlap', () => {
    const logOf = (overlap: string): Log => {
      const log = new Log({ overlap }).claim(10, 10).start(10, 10, 5).claim(20, 20);
      return log.start(20, 20, 6, { besides: log.starts.slice(0, 1) });
    };
    expect(logOf('forbid').check()).toEqual(['cron-overlap']);
    expect(logOf('allow').check()).toEqual([]);
  });
});

describe('the cron checker accepts a skipped run', () => {
  it('with the reason `overlapped` if a worker had claimed a newer run or an earlier run was active', () => {
    expect(
      new Log()
        .claim(10, 10)
        .end(11, 10, 'overlapped')
        .check({ wasTaken: () => true }),
    ).toEqual([]);
    const passed = new Log().claim(10, 10);
    const { writes } = new Log().claim(10, 10).claim(20, 20);
    const end = passed.end(21, 10, 'overlapped').writes.at(-1);
    if (end === undefined) throw new Error('nothing was written');
    const all = [...writes, { ...end, revision: 99 }];
    expect(checkSchedule(cronHistoryFrom('job', all), [], context)).toEqual([]);
  });

  it('with the reason `missed` only if it was too late to catch up', () => {
    expect(new Log().claim(21, 10).end(21, 10, 'missed').check()).toEqual([]);
    expect(new Log({ missed: { all: 2 } }).claim(21, 10).end(21, 10, 'missed').check()).toEqual(['cron-given-up']);
  });
});

describe('the cron liveness checker reports', () => {
  it('a due run that no instance claims in time', () => {
    const log = new Log().claim(10, 10).start(10, 10, 5).end(10, 10, 'succeeded');
    expect(log.idle(12, 24)).toEqual([]);
    expect(log.idle(12, 26)).toEqual(['job: due at 00:00:20.000, but no instance had claimed it by 00:00:26.000']);
  });

  it('an overdue run that is skipped instead of caught up', () => {
    const log = new Log().claim(10, 10).end(10, 10, 'succeeded').claim(30, 30);
    expect(log.idle(22, 32)).toHaveLength(1);
    expect(log.idle(28, 32)).toEqual([]);
  });

  it('a missing retry after a run fails or its instance dies', () => {
    const rule = { rule: '0 * * * * *', retries: 1 };
    expect(new Log(rule).claim(10, 0).end(11, 0, 'failed').idle(12, 20)).toHaveLength(1);
    expect(new Log(rule).claim(10, 0, 1, 'dead').idle(11, 30)).toEqual([]);
    expect(new Log(rule).claim(10, 0, 1, 'dead').idle(11, 33)).toHaveLength(1);
    expect(new Log({ ...rule, retries: 0 }).claim(10, 0, 1, 'dead').idle(11, 33)).toEqual([]);
  });

  it('a schedule whose runs are claimed but never start', () => {
    const log = new Log().claim(10, 10).end(10, 10, 'succeeded').claim(20, 20).claim(30, 30).claim(40, 40);
    expect(log.idle(12, 42)).toEqual(['job: no run since 00:00:12.000']);
    expect(log.start(20, 20, 5).idle(12, 42)).toEqual([]);
  });
});
