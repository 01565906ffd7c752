/** Tests the grammar of new cron rules, and the exemption of stored ones. */
import { describe, expect, it } from 'vitest';
import { findGrammarError, portableRule } from '../../../../client/recipes/cron/crontab.ts';
import { loadParser } from '../../../../client/recipes/cron/rule-parser.ts';
import { specFrom, specText } from '../../../../client/recipes/cron/spec.ts';
import { Instances } from './instances.ts';

const parse = await loadParser();
const errorOf = (rule: string): string | undefined => findGrammarError(portableRule(rule, parse))?.detail;

it.each([
  ['0 0 2* * *', '2* is not valid in the day field, which takes *, a value from 1 to 31'],
  ['0 0 1* * * *', '1* is not valid in the hour field'],
  ['0,3*/5 * * * *', '3*/5 is not valid in the minute field'],
  ['0 0 1 janfeb *', 'janfeb is not valid in the month field'],
  ['0 0 1 jan0 *', 'jan0 is not valid'],
  ['0 0 1 */feb *', '*/feb is not valid'],
  ['0 0 * * sunmon', 'sunmon is not valid in the weekday field'],
  ['0 0 * * sun1-fri', 'sun1-fri is not valid'],
  ['0 25-3 * * *', '25-3 is not valid in the hour field, which takes *, a value from 0 to 23'],
  ['0 0 28-0 * *', '28-0 is not valid'],
  ['0 1-24/2 * * *', '1-24/2 is not valid'],
])('%s is outside the grammar, although node-cron accepts it', (rule, text) => {
  expect(errorOf(rule)).toContain(text);
});

it.each([
  '0-59/5 0/15 22-2,09 1-31/2 1,12 0-7',
  '?/5 ? ? JAN/3,February-sep Fri-MON,sunday/2',
  ' 0\t3  * may,june 7\n',
  '0 9 L,l-3,LW,15w * *',
  '0 9 * * 5L,7l,FRIL,1#2,wed#5',
  ' @Daily',
])('%j follows the grammar', (rule) => {
  expect(errorOf(rule)).toBeUndefined();
});

describe('client.cron', () => {
  /** node-cron reads `5*` as the seconds 50 to 59. */
  const MALFORMED = { rule: '5* * * * * *', timezone: 'UTC' };

  async function withStoredRule() {
    const all = await Instances.create();
    const client = await all.cluster.connect('admin');
    await client.kv.put('cron/job/spec', specText({ ...specFrom(MALFORMED), since: 0, carried: [] }));
    return { all, client };
  }

  it('refuses a malformed rule for a new schedule, and in place of another rule', async () => {
    const { all, client } = await withStoredRule();
    await expect(client.cron('new', MALFORMED, () => {})).rejects.toThrow('5* is not valid');
    await expect(all.start('a', { rule: '4* * * * * *' })).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
    await all.until(5);
    expect(await client.schedules.list()).toMatchObject([{ name: 'job', rule: MALFORMED.rule }]);
  });

  it('runs a stored malformed rule with a warning, also with other options', async () => {
    const { all } = await withStoredRule();
    await all.start('a', { ...MALFORMED, retries: 2 });
    await all.until(51.9);
    expect(all.slots).toEqual(['00:00:50', '00:00:51']);
    expect(all.warnings).toEqual([expect.stringContaining('keeps the malformed rule "5* * * * * *"')]);
  });

  it('waits through an outage only for a malformed rule, until the cluster responds or the client closes', async () => {
    const { all, client } = await withStoredRule();
    const { cluster } = all;
    const closing = await cluster.connect('closing');
    const heal = cluster.partition(['admin', 'closing']);
    await client.cron('valid', { rule: '0 3 * * *', timezone: 'UTC' }, () => {});
    const outcomes = Promise.allSettled([
      client.cron('job', MALFORMED, () => {}),
      closing.cron('job', MALFORMED, () => {}),
    ]);
    await cluster.advance(120_000);
    await cluster.advanceUntil(closing.close());
    heal();
    expect(await cluster.advanceUntil(outcomes)).toMatchObject([
      { status: 'fulfilled' },
      { reason: { code: 'CLOSED' } },
    ]);
  });
});
