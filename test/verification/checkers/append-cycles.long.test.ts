import { expect, test } from 'vitest';
import { seededRandom } from '../../../server/lib/random.ts';
import { runs } from '../../harness/seed.ts';
import { checkAppendCycles } from './append-cycles.ts';
import { generatedHistory } from './append-cycles-generated.ts';

const records = runs({ always: 10_000, nightly: 100_000 });

test('the list-append checker accepts a large valid history, and detects one stale read added to it', () => {
  const history = generatedHistory(seededRandom(1), { records, clients: 10, keys: 20, lengthMax: 100 });
  expect(checkAppendCycles(history)).toEqual([]);

  const stale = { client: 99, outcome: 'ok', startMs: 1_000_000_000, endMs: 1_000_000_001 } as const;
  const found = checkAppendCycles([...history, { ...stale, ops: [{ kind: 'read', key: 'k0', list: [] }] }]);
  // The stale read also makes appends that no earlier read observed look lost.
  expect(found.filter((message) => !/^(lost append|partial write)/.test(message))).toEqual([
    expect.stringMatching(/^G-single in real time: T1 -rw k0 e\d+-> T2 -clock-> T1;/),
  ]);
});
