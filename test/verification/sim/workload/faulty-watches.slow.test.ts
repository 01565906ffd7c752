import { describe, expect, it } from 'vitest';
import { faultyWatches as lies, judgedRun } from '../bundled.ts';
import type { WatchFault } from './faulty-watches.ts';

/** These tests simulate whole clusters, which takes seconds on an idle machine and much longer on a busy one. */
const slow = { timeout: 180_000 };

describe("the simulator's watch checks detect a faulty member that", slow, () => {
  const cases: readonly (readonly [string, WatchFault, RegExp])[] = [
    ['loses events', lies.losesEvents, /^watch (reliable|resumable|bookmarkable): /],
    ['repeats events', lies.repeatsEvents, /^watch unique: /],
    ['delivers half a revision', lies.tellsHalfARevision, /^watch (atomic|bookmarkable): /],
    ['reports progress before the events', lies.marksTooEarly, /^watch bookmarkable: /],
    ['mixes values up', lies.mixesValuesUp, /^watch reliable: .* is not what happened/],
    ['omits prevKv', lies.forgetsWhatWasBefore, /^watch prevKv: /],
    ['sends events for an unknown watch ID', lies.speaksOfNobody, /^watch: .* for the unknown watch ID/],
    [
      'cancels a watch for a compaction that never happened',
      lies.endsForACompaction,
      /^watch (protocol|reliable): .* canceled as comp/,
    ],
    ['falls silent', lies.fallsSilent, /^watch-liveness: /],
  ];
  it.each(cases)('%s', async (_, watchFault, expected) => {
    expect(await firstFinding(expected, watchFault)).toMatch(expected);
  });
});

/** Returns the first violation that matches `expected`. It tries several seeds, since not all trigger the fault. */
async function firstFinding(expected: RegExp, watchFault: WatchFault): Promise<string> {
  for (let seed = 1; seed < 10; seed += 1) {
    const { findings } = await judgedRun({ seed, watchFault });
    const found = findings.map(({ checker, message }) => `${checker}: ${message}`).find((said) => expected.test(said));
    if (found !== undefined) return found;
  }
  return 'nothing of the kind in any seed';
}
