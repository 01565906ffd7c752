import { expect, it } from 'vitest';
import { loadParser } from '../../../../client/recipes/cron/rule-parser.ts';

const parse = await loadParser();

it.each([
  ['0 1-24/2 * * *', '0 1-23/2 * * *'],
  ['0 1-24/02 * * *', '0 1-23/2 * * *'],
  ['0 0 1 feb-13/2 *', '0 0 1 2-12/2 *'],
  ['0 0 * * Monday-8/2', '0 0 * * 1-7/2'],
  ['0-60/25 22-2/3 * * *', '0,25,50 22,1 * * *'],
  ['60-5 24-2 * * *', '0-5 0-2 * * *'],
  ['0 0 28-0 13-2 *', '0 0 28-31 1-2 *'],
  ['0 0 1-32/10 1-13/5 *', '0 0 1,11,21,31 1,6,11 *'],
])('the rule parser accepts %s, as node-cron 4.6.0 does', (rule, equivalent) => {
  expect(parse(rule)).toEqual(parse(equivalent));
});

it.each(['0 0-24/2 * * *', '0 1-26/2 * * *', '0 1-24 * * *', '0 1-24/0 * * *'])(
  'the rule parser rejects %s, and quotes the rule as it was given',
  (rule) => {
    expect(() => parse(rule)).toThrow(`INVALID_ARGUMENT: rule "${rule}": ${rule.split(' ')[1]} is a invalid`);
  },
);
