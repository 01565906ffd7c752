import { describe, expect, it } from 'vitest';
import { type Question, verdictOf } from '../../../../server/bootstrap/rules/bootstrap-rules.ts';
import { areSameDisks, type BootstrapDisks } from '../../../../server/storage/data-dir/bootstrap-disks.ts';
import { type BootstrapOptions, realRounds, type Rounds, runBootstrap } from './run.ts';
import { runs } from '../../../harness/seed.ts';

const SEEDS = runs({ always: 4_000, nightly: 20_000 });
/** The search for a seed that catches a broken protocol ends after this many seeds. */
const SEARCHED_SEEDS_MAX = 20_000;

function isFound(text: string, options: BootstrapOptions, from: number): boolean {
  for (let seed = from; seed < from + SEARCHED_SEEDS_MAX; seed += 1) {
    if (runBootstrap(seed, options).violation?.includes(text) === true) return true;
  }
  return false;
}

const own = ({ memberId, disk }: Question): BootstrapDisks => new Map([[memberId, disk]]);

/** A broken protocol: it waits for two equal rounds, but does not check which disks its peers have seen. */
function disagreeing(question: Question): Rounds {
  let before: BootstrapDisks = new Map();
  return {
    bootstrapDisks: own(question),
    evaluate(answers) {
      const verdict = verdictOf(question, answers);
      const bootstrapDisks = verdict.kind === 'ready' ? verdict.bootstrapDisks : new Map();
      const isConfirmed = areSameDisks(before, bootstrapDisks);
      before = bootstrapDisks;
      return verdict.kind === 'ready' && !isConfirmed ? { kind: 'wait', reasons: [] } : verdict;
    },
  };
}

describe('the simulation of bootstrap with crashes and disk loss', () => {
  it(`has no violation in ${SEEDS} seeds`, { tags: 'expensive' }, () => {
    const counts = { withoutLoss: 0, afterLoss: 0, stranded: 0 };
    for (let seed = 1; seed <= SEEDS; seed += 1) {
      const { violation, disksLost, voting, members } = runBootstrap(seed);
      expect(violation, `seed ${seed}`).toBeUndefined();
      if (disksLost === 0) counts.withoutLoss += 1;
      else if (voting > members / 2) counts.afterLoss += 1;
      else counts.stranded += 1;
    }
    expect(Math.min(...Object.values(counts))).toBeGreaterThan(SEEDS / 20);
  });

  it.each<[string, string, BootstrapOptions['roundsOf'], number?]>([
    [
      'an unreachable peer counts as empty',
      'may have seen it vote',
      (question) => ({
        bootstrapDisks: own(question),
        evaluate: (answers) => {
          const others = question.others.filter(({ name }) => typeof answers.get(name) !== 'string');
          return verdictOf({ ...question, others }, answers);
        },
      }),
    ],
    [
      'a member votes after losing its disk',
      'may have seen it vote',
      (question) => {
        const rounds = realRounds(question);
        const bootstrapDisks = own(question);
        return {
          get bootstrapDisks() {
            return rounds.bootstrapDisks;
          },
          evaluate: (answers) => {
            const verdict = rounds.evaluate(answers);
            return verdict.kind === 'lost' ? { kind: 'bootstrapped', bootstrapDisks } : verdict;
          },
        };
      },
    ],
    // Only about one seed in 80,000 catches this mutant, so the search starts near such a seed.
    [
      'a member bootstraps after one round of probes',
      'may have seen it vote',
      (question) => ({ bootstrapDisks: own(question), evaluate: (answers) => verdictOf(question, answers) }),
      25_000,
    ],
    ['members need not agree on the disk IDs', 'begins at', disagreeing],
    ['members need not agree on the cluster ID', 'has another cluster ID', disagreeing],
  ])('detects the injected bug: %s', (_, violation, roundsOf, from = 1) => {
    expect(isFound(violation, { roundsOf }, from)).toBe(true);
  });
});
