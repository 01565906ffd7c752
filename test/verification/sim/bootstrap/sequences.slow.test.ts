import { expect, it } from 'vitest';
import { runs } from '../../../harness/seed.ts';
import { REAL_RULES, Sequence } from './sequences.ts';

const SEEDS = runs({ always: 1_000, nightly: 10_000 });

function runAll(rules: typeof REAL_RULES): void {
  for (let seed = 1; seed <= SEEDS; seed += 1) new Sequence(seed, rules).run();
}

it(`no member bootstraps beside data that it has seen, and all end in one cluster, in ${SEEDS} sequences`, {
  tags: 'expensive',
}, () => {
  expect(() => runAll(REAL_RULES)).not.toThrow();
});

it.each<[string, Partial<typeof REAL_RULES>, string]>([
  [
    'a member forgets a silent peer that had data',
    { withSighting: (...args) => REAL_RULES.withSighting(...args).filter(({ state }) => state !== 'silent') },
    'bootstraps beside data',
  ],
  ['a new installation waits for deleted pods', { withoutSurplusPods: (holders) => holders }, 'do not end in one'],
])('the sequences detect the injected bug: %s', (_, mutation, violation) => {
  expect(() => runAll({ ...REAL_RULES, ...mutation })).toThrow(violation);
});
