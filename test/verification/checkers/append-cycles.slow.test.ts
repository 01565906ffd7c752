/** Tests the checker on random histories: valid ones, and ones with an injected anomaly. */
import { expect, test } from 'vitest';
import { type Random, seededRandom } from '../../../server/lib/random.ts';
import { hasSomeOrder } from './append-cycles-naive.ts';
import { checkAppendCycles } from './append-cycles.ts';
import { faults, type History } from './append-cycles-faults.ts';
import { generatedHistory, type Shape } from './append-cycles-generated.ts';
import type { AppendOp } from './append-op.ts';
import { runs } from '../../harness/seed.ts';

const VALID_HISTORIES = runs({ always: 200, nightly: 500 });
const FAULTY_HISTORIES = runs({ always: 30, nightly: 100 });

function shape(random: Random): Shape {
  return {
    records: 10 + random.below(90),
    clients: 1 + random.below(8),
    keys: 1 + random.below(5),
    lengthMax: 3 + random.below(30),
  };
}

test('the list-append checker accepts random valid histories', () => {
  for (let seed = 1; seed <= VALID_HISTORIES; seed += 1) {
    const random = seededRandom(seed);
    expect(checkAppendCycles(generatedHistory(random, shape(random))), `seed ${seed}`).toEqual([]);
  }
});

test.each(faults)('the list-append checker rejects random histories with $name', ({ plant }) => {
  let injected = 0;
  for (let seed = 1; injected < FAULTY_HISTORIES; seed += 1) {
    const random = seededRandom(seed);
    const history = plant(generatedHistory(random, shape(random)), random);
    // The fault does not fit this history. If it never fitted, the test would time out.
    if (history === undefined) continue;
    injected += 1;
    expect(checkAppendCycles(history), `seed ${seed}`).not.toEqual([]);
  }
});

test('the list-append checker agrees with a brute-force search on small histories', () => {
  const verdicts = { right: 0, wrong: 0 };
  for (let seed = 1; seed <= 4_000; seed += 1) {
    const random = seededRandom(seed);
    const history = blurred(random, generatedHistory(random, smallShape(random)));
    const isRight = hasSomeOrder(history);
    verdicts[isRight ? 'right' : 'wrong'] += 1;
    expect(checkAppendCycles(history).length === 0, `seed ${seed}`).toBe(isRight);
  }
  expect(Math.min(verdicts.right, verdicts.wrong)).toBeGreaterThan(1_000);
});

function smallShape(random: Random): Shape {
  return { records: 2 + random.below(5), clients: 1 + random.below(4), keys: 1 + random.below(3), lengthMax: 9 };
}

/** Corrupts a history by changing up to three read results or outcomes. */
function blurred(random: Random, history: History): History {
  const changed = [...history];
  for (let left = random.below(4); left > 0; left -= 1) {
    const place = random.below(changed.length);
    const record = changed[place];
    if (record === undefined) continue;
    if (random.below(4) === 0) {
      changed[place] = { ...record, outcome: (['ok', 'failed', 'unknown'] as const)[random.below(3)] ?? 'ok' };
    } else {
      const at = random.below(record.ops.length);
      changed[place] = {
        ...record,
        ops: record.ops.map((op, index) => (index === at ? otherRead(random, changed, op) : op)),
      };
    }
  }
  return changed;
}

function otherRead(random: Random, history: History, op: AppendOp): AppendOp {
  if (op.kind === 'append') return op;
  const ops = history.flatMap((record) => record.ops).filter(({ key }) => key === op.key);
  const other = ops[random.below(ops.length)];
  if (other?.kind === 'append') return { ...op, list: [...op.list, other.element] };
  const list = other?.list ?? [];
  return { ...op, list: random.below(2) === 0 ? list : list.slice(0, -1) };
}
