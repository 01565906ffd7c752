import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { afterCallback, afterResignation, type EndedTerm } from '../../../client/core/term-fate.ts';

const FLAG = ['no', 'yes'];
/** The values of each fact, in the order of the table's columns. */
const FACTS = {
  end: ['done', 'overrun', 'interrupted', 'excused', 'failed'],
  stalled: FLAG,
  closing: ['no', 'before', 'during'],
  canceled: FLAG,
  afterLoss: FLAG,
  lockLost: FLAG,
  restart: FLAG,
  removed: FLAG,
  logged: FLAG,
};
type Facts = Readonly<Record<keyof typeof FACTS, string>>;

const combinations = Object.entries(FACTS).reduce<readonly object[]>(
  (partial, [name, values]) => partial.flatMap((facts) => values.map((value) => ({ ...facts, [name]: value }))),
  [{}],
) as readonly Facts[];

const [header, ...rows] = readFileSync(new URL('../../testdata/term-fates.txt', import.meta.url), 'utf8')
  .split('\n')
  .filter((line) => line !== '' && !line.startsWith('#'))
  .map((line) => line.split(/ {2,}/));

/** Returns the steps of each row that matches `facts`. */
function recordedSteps(facts: Facts): readonly (string | undefined)[] {
  const values = Object.values(facts);
  return rows
    .filter((row) => values.every((value, column) => row[column] === '-' || row[column]?.split(',').includes(value)))
    .map((row) => row.at(-1));
}

function decidedSteps(facts: Facts): string {
  const term: EndedTerm = {
    end: facts.end as EndedTerm['end'],
    hasStalled: facts.stalled === 'yes',
    isClosing: facts.closing === 'before',
    isCanceled: facts.canceled === 'yes',
    hasThrownAfterLoss: facts.afterLoss === 'yes',
    isLockLost: facts.lockLost === 'yes',
    restarts: facts.restart === 'yes',
  };
  const resignation = {
    wasRemoved: facts.removed === 'yes',
    isClosing: facts.closing !== 'no',
    isErrorLogged: facts.logged === 'yes',
  };
  const first = afterCallback(term);
  const decisions = first.next === 'resign' ? [first, afterResignation(term, resignation)] : [first];
  return decisions.flatMap(({ effects, next }) => [...effects, next]).join(' ');
}

it('a term ends with the recorded steps, for every combination of facts', () => {
  expect(header).toEqual([...Object.keys(FACTS), 'steps']);
  expect(combinations).toHaveLength(1_920);
  for (const facts of combinations) expect([decidedSteps(facts)], JSON.stringify(facts)).toEqual(recordedSteps(facts));
});
