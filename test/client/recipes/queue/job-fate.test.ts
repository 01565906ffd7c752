import { expect, it } from 'vitest';
import { type FateRules, fateOfJob, type Setback } from '../../../../client/recipes/queue/job-fate.ts';
import type { StoredJob } from '../../../../common/recipes/queue.ts';

const JOB: StoredJob = { id: 'a', failures: 0, losses: 0, payload: Buffer.from('1') };
const RULES: FateRules = { id: 'me', attempts: undefined, backoff: 1_000, skipDeadLetters: false };
const ERROR: Setback = { kind: 'error', message: 'no' };
const ALONE: Setback = { kind: 'lost', isAlone: true };
const SHARED: Setback = { kind: 'lost', isAlone: false };
const lostText = (count: number): string => `${count} consumers were lost while they had the job`;

/** `fate` is the delay of a retry, or another kind of fate. `changes` lists every field that differs afterward. */
type Row = [
  title: string,
  job: Partial<StoredJob>,
  setback: Setback,
  fate: number | 'front' | 'dead',
  changes: Partial<StoredJob>,
  rules?: Partial<FateRules>,
];

const ROWS: Row[] = [
  ['a first error', {}, ERROR, 1_000, { failures: 1, failedOn: ['me'] }],
  ['a fourth error', { failures: 3, failedOn: ['me', 'b'] }, ERROR, 8_000, { failures: 4, failedOn: ['b', 'me'] }],
  ['a fifth error', { failures: 4 }, ERROR, 'dead', { failures: 5, error: 'no' }],
  ['the only attempt', {}, ERROR, 'dead', { failures: 1, error: 'no' }, { attempts: 1 }],
  ['a late error', { failures: 40 }, ERROR, 3_600_000, { failures: 41, failedOn: ['me'] }, { attempts: 50 }],
  ['an error without backoff', {}, ERROR, 0, { failures: 1, failedOn: ['me'] }, { backoff: 0 }],
  [
    'an error after deferrals',
    { deferrals: 3, unreadableMs: 5, stopErrors: 2, losses: 1, stops: 1 },
    ERROR,
    1_000,
    { failures: 1, failedOn: ['me'], deferrals: undefined, unreadableMs: undefined },
  ],
  ['a long RetryAfterError', {}, { ...ERROR, retryAfterMs: 7_200_000 }, 7_200_000, { failures: 1 }],
  ['a RetryAfterError of 0', {}, { ...ERROR, retryAfterMs: 0 }, 1_000, { failures: 1 }],
  ['a RetryAfterError below the backoff', { failures: 2 }, { ...ERROR, retryAfterMs: 1_000 }, 4_000, { failures: 3 }],
  [
    'a RetryAfterError without backoff',
    { failures: 2 },
    { ...ERROR, retryAfterMs: 5 },
    5,
    { failures: 3 },
    { backoff: 0 },
  ],
  ['an endless RetryAfterError', {}, { ...ERROR, retryAfterMs: Infinity }, 'dead', { failures: 1, error: 'no' }],
  ['a last RetryAfterError', { failures: 4 }, { ...ERROR, retryAfterMs: 5 }, 'dead', { failures: 5, error: 'no' }],
  ['NO_SPACE in the last attempt', { failures: 4 }, { kind: 'noSpace', message: 'no' }, 80_000, { failures: 5 }],
  ['an invalid job', {}, { kind: 'invalid', message: 'no' }, 'dead', { failures: 1, error: 'no' }],
  ['an interruption', { failures: 4, losses: 9 }, { kind: 'interrupted' }, 'front', {}],
  ['an excused error', { stopErrors: 1 }, { kind: 'excused' }, 'front', { stopErrors: 2 }],
  ['a first stop', { losses: 9 }, { kind: 'outlasted' }, 'front', { stops: 1 }],
  ['a 49th stop', { stops: 48 }, { kind: 'outlasted' }, 'front', { stops: 49 }],
  [
    'a 50th stop',
    { stops: 49 },
    { kind: 'outlasted' },
    'dead',
    { stops: 50, error: '50 consumers stopped while they ran the job' },
  ],
  ['a ninth loss', { losses: 8 }, ALONE, 'front', { losses: 9 }],
  ['a tenth loss', { losses: 9 }, ALONE, 'dead', { losses: 10, error: lostText(10) }],
  ['a tenth loss beside other jobs', { losses: 9 }, SHARED, 'front', { losses: 10 }],
  ['a twentieth loss beside other jobs', { losses: 19 }, SHARED, 'dead', { losses: 20, error: lostText(20) }],
  ['the loss of a value that is no job', { error: 'no job' }, ALONE, 'dead', { losses: 1 }],
];

it.each(ROWS)('decides the fate of a job after %s', (...[, fields, setback, fate, changes, rules]) => {
  const job = { ...JOB, ...fields };
  const expected = typeof fate === 'number' ? { kind: 'retry', delayMs: fate } : { kind: fate };
  expect(fateOfJob(job, setback, { ...RULES, ...rules })).toEqual({ ...expected, job: { ...job, ...changes } });
});
