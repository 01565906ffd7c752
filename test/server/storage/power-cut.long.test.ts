/** Ends a store's process twice: at each operation of a script, and again during the recovery. */
import { describe, expect, test } from 'vitest';
import { firstSeed, runs } from '../../harness/seed.ts';
import { cutRun, ENDINGS, expectedContents, isAllowed, SCRIPTS, type Step } from './power-cut.ts';

/** A second power failure is injected at every STRIDE-th disk operation of a recovery, from a varying offset. */
const STRIDE = runs({ always: 5, nightly: 1 });

describe.each(ENDINGS)("a member's store after a %s, and a power cut during the next start", (ending) => {
  test.each(Object.entries<readonly Step[]>(SCRIPTS))(
    'has the old or the new content, and all acknowledged writes: %s',
    async (_, steps) => {
      const expected = await expectedContents(steps);
      for (let cutAt = 1, wasCut = true; wasCut; cutAt += 1) {
        for (let again = 1 + (cutAt % STRIDE), wasCutAgain = true; wasCutAgain; again += STRIDE) {
          const run = await cutRun(steps, cutAt, ending, firstSeed() + again);
          const { machine } = run;
          wasCut = run.wasCut;
          machine.state = machine.state.copy(again % (machine.state.unflushedBatches + 1));
          wasCutAgain = await machine.run(again, 'power cut', (store) => store.load());
          for (let keep = 0; keep <= machine.state.unflushedBatches; keep += 1) {
            const found = await machine.find(keep);
            expect(isAllowed(found, steps, expected, run), `operations ${cutAt} and ${again}, ${keep} kept`).toBe(true);
          }
        }
      }
    },
  );
});
