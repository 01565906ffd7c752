/** Tests that run-length encoded replies are restored individually, for any batching and any acknowledgments. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import type { SessionOutcome, StateWrite } from '../../../../server/state/model/result.ts';
import { SessionTable } from '../../../../server/state/session/session-table.ts';
import { CrashDisk } from '../crash-disk.ts';
import { applied, dumpState, entries, hard, openStore, putRevision } from '../member-kit.ts';

const plain: SessionOutcome = { ok: true, result: { kind: 'put', prevKv: undefined } };
const otherwise: SessionOutcome = { ok: false, code: 'LEASE_NOT_FOUND', detail: 'lease 7' };

/** One write in one of two sessions. `settledBack` is the number of its latest replies that are unacknowledged. */
const step = fc.record({
  session: fc.integer({ min: 1, max: 2 }),
  isPlain: fc.boolean(),
  settledBack: fc.integer({ min: 0, max: 40 }),
  endsBatch: fc.boolean(),
});

async function saved(steps: readonly (typeof step extends fc.Arbitrary<infer Step> ? Step : never)[]) {
  const store = await openStore(new CrashDisk().mount());
  await store.load();
  const table = new SessionTable();
  let writes: StateWrite[] = [1, 2].flatMap(() => {
    const opened = table.open({ kind: 'sessionOpen', clientName: 'c', ttlMs: 1000 }, 0);
    return 'writes' in opened ? opened.writes : [];
  });
  let index = 0;
  let revision = 1;
  const save = async (): Promise<void> => {
    index += 1;
    const point = applied(index, 1, revision);
    await store.save({
      hardState: hard(1, index),
      entries: entries(index, index, 1),
      state: { writes, applied: point },
    });
    writes = [];
  };
  const next = [1, 1];
  for (const { session, isPlain, settledBack, endsBatch } of steps) {
    const sequence = next[session - 1] ?? 0;
    next[session - 1] = sequence + 1;
    const stamp = { session, sequence, settled: Math.max(0, sequence - 1 - settledBack) };
    const admission = table.admit(stamp);
    expect(admission.kind).toBe('apply');
    if (isPlain) writes.push(putRevision((revision += 1)));
    writes.push(table.keep(stamp, isPlain ? plain : otherwise, revision));
    if (endsBatch) await save();
  }
  await save();
  const { sessions: records } = await dumpState(await store.openState());
  return { table, records };
}

function contents(table: SessionTable) {
  return [...table.all()].map(({ info, replies }) => ({ info, replies: [...replies] }));
}

test('sessions and their cached replies are restored from disk for any batching of writes', async () => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 120 }), async (steps) => {
      const { table, records } = await saved(steps);
      const restored = new SessionTable();
      for (const record of records) restored.restore(record);
      restored.finishRestore();
      expect(contents(restored)).toEqual(contents(table));
    }),
  );
});

test('the replies to consecutive puts of a session are run-length encoded into one record', async () => {
  const steps = Array.from({ length: 1_500 }, () => ({ session: 1, isPlain: true, settledBack: 40, endsBatch: false }));
  const { records } = await saved(steps);
  const replies = records.flatMap((record) => (record.kind === 'putReply' ? [record.reply] : []));
  expect(replies).toEqual([expect.objectContaining({ sequence: 1_500, revision: 1_501, before: 1_499 })]);
});
