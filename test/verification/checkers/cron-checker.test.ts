import { describe, expect, it } from 'vitest';
import { checkCronLiveness } from './cron-liveness.js';
import { checkSchedule, type CronContext } from './cron-checker.js';
import type { CronStart, CronWrite } from './cron-record.js';
import { cronHistoryFrom } from './cron-history.js';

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
  judge(parts: Partial<CronContext> = {}): readonly string[] {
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

describe('a schedule that keeps its promises', () => {
  it('is told nothing', () => {
    const log = new Log({ retries: 1 }).claim(10, 10).start(10.1, 10, 5).end(10.2, 10, 'failed');
    log.claim(11.3, 10, 2).start(11.4, 10, 7, { attempt: 2 }).end(11.5, 10, 'succeeded', 2).claim(20, 20);
    expect(log.judge()).toEqual([]);
  });
});

describe('it is found', () => {
  it.each([
    ['that a slot starts twice', new Log().claim(10, 10).start(10, 10, 5).start(11, 10, 6), ['cron-once']],
    ['that a rule change drops a slot of both rules', new Log().changeRule(17, '*/5 * * * * *', 20), ['cron-given-up']],
    [
      'that a slot of the new rule alone runs late',
      new Log().changeRule(17, '*/5 * * * * *', 10).claim(17, 15),
      ['cron-claim'],
    ],
    ['that a slot starts unclaimed', new Log().start(10, 10, 5), ['cron-once']],
    ['that somebody else runs it', new Log().claim(10, 10).start(10, 10, 5, { by: 'b' }), ['cron-once']],
    ['that a slot is claimed again', new Log().claim(10, 10).claim(11, 10), ['cron-claim']],
    ['that there is a retry too many', new Log().claim(10, 10).end(11, 10, 'failed').claim(12, 10, 2), ['cron-claim']],
    [
      'that what has succeeded is tried again',
      new Log({ retries: 1 }).claim(10, 10).end(11, 10, 'succeeded').claim(12, 10, 2),
      ['cron-claim'],
    ],
    ['that a slot is taken before its time', new Log().claim(10, 20), ['cron-claim']],
    ['that a slot is left out of all', new Log({ missed: { all: 2 } }).claim(20, 20), ['cron-claim']],
    ['that the rule names no such slot', new Log().claim(12, 12), ['cron-claim']],
    [
      'that an older slot starts after a newer one',
      new Log().claim(10, 10).claim(20, 20).start(20, 20, 5).start(21, 10, 6),
      ['cron-order'],
    ],
    [
      'that tokens do not rise',
      new Log().claim(10, 10).claim(20, 20).start(10, 10, 5).start(20, 20, 4),
      ['cron-order'],
    ],
    ['that a slot is left out for nothing', new Log().claim(10, 10).end(11, 10, 'overlapped'), ['cron-given-up']],
    ['that a slot is missed that is in time', new Log().claim(10, 10).end(19, 10, 'missed'), ['cron-given-up']],
  ])('%s', (_, log, found) => expect(log.judge()).toEqual(found));

  it('that two runs are held at one moment, unless they may overlap', () => {
    const logOf = (overlap: string): Log => {
      const log = new Log({ overlap }).claim(10, 10).start(10, 10, 5).claim(20, 20);
      return log.start(20, 20, 6, { besides: log.starts.slice(0, 1) });
    };
    expect(logOf('forbid').judge()).toEqual(['cron-overlap']);
    expect(logOf('allow').judge()).toEqual([]);
  });
});

describe('a reason', () => {
  it('for leaving a slot out is a newer one, or a run before it', () => {
    expect(
      new Log()
        .claim(10, 10)
        .end(11, 10, 'overlapped')
        .judge({ wasTaken: () => true }),
    ).toEqual([]);
    const passed = new Log().claim(10, 10);
    const { writes } = new Log().claim(10, 10).claim(20, 20);
    const end = passed.end(21, 10, 'overlapped').writes.at(-1);
    if (end === undefined) throw new Error('nothing was written');
    const all = [...writes, { ...end, revision: 99 }];
    expect(checkSchedule(cronHistoryFrom('job', all), [], context)).toEqual([]);
  });

  it('for missing one is that it is too late', () => {
    expect(new Log().claim(21, 10).end(21, 10, 'missed').judge()).toEqual([]);
    expect(new Log({ missed: { all: 2 } }).claim(21, 10).end(21, 10, 'missed').judge()).toEqual(['cron-given-up']);
  });
});

describe('in good weather', () => {
  it('what is due is taken up soon', () => {
    const log = new Log().claim(10, 10).start(10, 10, 5).end(10, 10, 'succeeded');
    expect(log.idle(12, 24)).toEqual([]);
    expect(log.idle(12, 26)).toEqual(['job: due at 00:00:20.000, but no instance had claimed it by 00:00:26.000']);
  });

  it('a slot from before is made up for, and not the next one in its place', () => {
    const log = new Log().claim(10, 10).end(10, 10, 'succeeded').claim(30, 30);
    expect(log.idle(22, 32)).toHaveLength(1);
    expect(log.idle(28, 32)).toEqual([]);
  });

  it('a run that has failed, or whose instance has died, is tried again', () => {
    const rule = { rule: '0 * * * * *', retries: 1 };
    expect(new Log(rule).claim(10, 0).end(11, 0, 'failed').idle(12, 20)).toHaveLength(1);
    expect(new Log(rule).claim(10, 0, 1, 'dead').idle(11, 30)).toEqual([]);
    expect(new Log(rule).claim(10, 0, 1, 'dead').idle(11, 33)).toHaveLength(1);
    expect(new Log({ ...rule, retries: 0 }).claim(10, 0, 1, 'dead').idle(11, 33)).toEqual([]);
  });

  it('there are runs', () => {
    const log = new Log().claim(10, 10).end(10, 10, 'succeeded').claim(20, 20).claim(30, 30).claim(40, 40);
    expect(log.idle(12, 42)).toEqual(['job: no run since 00:00:12.000']);
    expect(log.start(20, 20, 5).idle(12, 42)).toEqual([]);
  });
});
