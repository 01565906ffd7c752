import { describe, expect, it } from 'vitest';
import { seededRandom } from '../../../server/lib/random.ts';
import { checkLinearizability, REGISTER_OPERATIONS_MAX } from './linearizable.ts';
import { hasOrder } from './linearizable-naive.ts';
import { anomalies, type RandomOptions, smallHistory, validHistory } from './linearizable-random.ts';
import { runs } from '../../harness/seed.ts';

const operationsMax = REGISTER_OPERATIONS_MAX - 1; // An injected anomaly may add one call.
const histories = runs({ always: 150, nightly: 500 });
const faultyHistories = runs({ always: 20, nightly: 50 });
const smallHistories = 2000;

function options(seed: number): RandomOptions {
  const random = seededRandom(seed);
  return {
    seed,
    operations: 20 + random.below(operationsMax - 20),
    clients: 1 + random.below(6),
    unknownPercent: random.below(11),
  };
}

// This takes seconds on an idle machine, but the machine may be busy.
describe('the linearizability checker on random histories', { timeout: 120_000 }, () => {
  it('accepts histories of an atomic register', () => {
    for (let seed = 1; seed <= histories; seed += 1) {
      expect(checkLinearizability(validHistory(options(seed))), `seed ${seed}`).toEqual([]);
    }
  });

  it.each(Object.entries(anomalies))('detects %s', (_, tamper) => {
    let injected = 0;
    for (let seed = 1; injected < faultyHistories; seed += 1) {
      const history = tamper(validHistory(options(seed)), seededRandom(seed));
      if (history === undefined) continue;
      injected += 1;
      expect(checkLinearizability(history), `seed ${seed}`).toEqual([expect.stringContaining('is not linearizable')]);
    }
  });

  it('agrees with a brute-force search', () => {
    const verdicts = { inOrder: 0, not: 0 };
    for (let seed = 1; seed <= smallHistories; seed += 1) {
      const history = smallHistory(seed);
      const expected = hasOrder(history);
      verdicts[expected ? 'inOrder' : 'not'] += 1;
      expect(checkLinearizability(history).length === 0, `seed ${seed}`).toBe(expected);
    }
    expect(Math.min(verdicts.inOrder, verdicts.not)).toBeGreaterThan(smallHistories / 10);
  });
});
