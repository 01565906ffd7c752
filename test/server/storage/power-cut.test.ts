/** Ends a store's process at every operation of its disks, and checks what the next start loads. */
import { describe, expect, test } from 'vitest';
import { codeOfError } from '../../harness/error-codes.ts';
import { firstSeed } from '../../harness/seed.ts';
import { type Content, cutRun, ENDINGS, expectedContents, isAllowed, SCRIPTS, type Step } from './power-cut.ts';

/** The first boot has at least this many operations. */
const FIRST_BOOT_OPERATIONS = 40;

describe.each(ENDINGS)(
  "a member's store after a %s at each operation, with each prefix of the unflushed batches",
  (ending) => {
    test.each(Object.entries<readonly Step[]>(SCRIPTS))(
      'has the old or the new content, and all acknowledged writes: %s',
      async (_, steps) => {
        const expected = await expectedContents(steps);
        let last: Content | undefined;
        // The script without steps covers the operations of the first boot.
        const first = steps.length === 0 ? 1 : FIRST_BOOT_OPERATIONS;
        let cutAt = first;
        for (let wasCut = true; wasCut; cutAt += 1) {
          const run = await cutRun(steps, cutAt, ending, firstSeed());
          wasCut = run.wasCut;
          for (let keep = 0; keep <= run.machine.state.unflushedBatches; keep += 1) {
            last = await run.machine.find(keep);
            expect(isAllowed(last, steps, expected, run), `operation ${cutAt}, ${keep} batches kept`).toBe(true);
            // Only a power cut may lose the commit index.
            const commitMin = ending === 'kill' ? (expected[run.finishedSteps]?.hardState.commit ?? Infinity) : 0;
            expect(last.hardState.commit).toBeGreaterThanOrEqual(commitMin);
          }
        }
        expect(cutAt).toBeGreaterThan(steps.length === 0 ? FIRST_BOOT_OPERATIONS : first + 20);
        const starts = [expected.at(-1)?.logStart, ...steps.map(({ trimTo }) => trimTo)];
        expect(last?.logStart.index).toBe(Math.max(...starts.map((start) => start?.index ?? 0)));
      },
    );
  },
);

test('an interrupted first boot leaves a directory that another member can take only until the log exists', async () => {
  const outcomes: string[] = [];
  for (let cutAt = 1, wasCut = true; wasCut; cutAt += 1) {
    const run = await cutRun([], cutAt, 'kill', 1);
    wasCut = run.wasCut;
    const hasLog = run.machine.folder.files.keys().some((name) => name.endsWith('.seg'));
    const outcome = await run.machine.find(0, { memberId: 5n }).then(() => 'taken', codeOfError);
    expect(outcome).toBe(hasLog ? 'WRONG_MEMBER' : 'taken');
    outcomes.push(outcome);
  }
  expect(new Set(outcomes).size).toBe(2);
});

test('the check of the content rejects a lost entry, a lost mark, and the old state under the new log', async () => {
  const steps = SCRIPTS['markDiverged and a replaceState that keeps entries'];
  const expected = await expectedContents(steps);
  const { machine } = await cutRun(steps, 1, 'kill', 1);
  const isAllowedAfter = (count: number, changes: Partial<Content>): boolean => {
    const run = { machine, wasCut: true, begunSteps: count, finishedSteps: count };
    return isAllowed({ ...(expected[count] as Content), ...changes }, steps, expected, run);
  };
  const { entries, state, hash, divergedIndex } = expected[4] as Content;
  expect([isAllowedAfter(4, {}), isAllowedAfter(6, {})]).toEqual([true, true]);
  expect(isAllowedAfter(4, { entries: entries.slice(0, -1) })).toBe(false);
  expect(isAllowedAfter(4, { divergedIndex: undefined })).toBe(false);
  expect(isAllowedAfter(6, { state, hash, divergedIndex })).toBe(false);
});
