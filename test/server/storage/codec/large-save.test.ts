/** Tests that a large save is encoded in slices and yields to the event loop. */
import { expect, it } from 'vitest';
import { encode, encodeInSlices } from '../../../../server/storage/codec/state-ops.ts';
import type { EngineOp } from '../../../../server/storage/engine/engine.ts';
import { tombstone } from '../../../../server/state/mvcc/revision-writer.ts';
import { MemoryIdentityFile } from '../../../../server/storage/data-dir/identity.ts';
import type { StateWrite } from '../../../../server/state/model/result.ts';
import { CrashDisk } from '../crash-disk.ts';
import { applied, dumpState, entries, hard, openStore, putRevision } from '../member-kit.ts';

const MANY = 5_001;
const MEBIBYTE = 1024 * 1024;
const LARGE: readonly StateWrite[] = Array.from({ length: MANY }, (_, sub) => putRevision(2, sub, `k${sub}`));

function reply(sequence: number): StateWrite {
  const outcome = { ok: true, result: { kind: 'put', prevKv: undefined } } as const;
  return { kind: 'putReply', reply: { session: 3, sequence, settled: 0, contactMs: 5, revision: sequence, outcome } };
}

it('encoding a large write in chunks produces the same database records as encoding it in one pass', async () => {
  const clock = { lastPlace: 1, lastToken: 1, changes: 1 };
  const writes = [
    ...LARGE,
    { kind: 'grantClock', clock } as const,
    ...Array.from({ length: MANY }, (_, i) => reply(i)),
  ];
  expect(await encodeInSlices(1, writes)).toEqual(encode(1, writes));
});

it('the memory-saving encoding of a large deletion produces the same bytes as encoding each tombstone separately', () => {
  const tombstones = Array.from({ length: MANY }, (_, sub): StateWrite => {
    const kv = tombstone(`k${sub}`, 2);
    return { kind: 'putRevision', revision: { main: 2, sub }, tombstone: true, kv, cause: 'delete' };
  });
  const hex = (op: EngineOp): string => `${op.key.toString('hex')} ${op.type === 'put' && op.value.toString('hex')}`;
  const { ops } = encode(1, tombstones);
  expect(ops.map(hex)).toEqual(tombstones.flatMap((write) => encode(1, [write]).ops).map(hex));
  expect(ops.filter((op) => Object.hasOwn(op, 'key')).length).toBeLessThan(MANY / 2);
});

it('a large save to disk completes before later saves, and a read waits for all pending saves', async () => {
  let pauses = 0;
  const pause = (): Promise<void> => {
    pauses += 1;
    return new Promise((done) => void setImmediate(done));
  };
  const store = await openStore(new CrashDisk().mount(), { pause });
  await store.load();
  await store.save({ hardState: hard(1), entries: entries(1, 3, 1) });
  const ended: string[] = [];
  const saves = [
    store.save({ state: { writes: LARGE, applied: applied(1, 1, 2) } }).then(() => ended.push('large')),
    store.save({ state: { writes: [putRevision(3)], applied: applied(2, 1, 3) } }).then(() => ended.push('next')),
    store.save({ state: { writes: [putRevision(4)], applied: applied(3, 1, 4) } }).then(() => ended.push('last')),
  ];
  const state = await dumpState(await store.openState(), 1_000);
  await Promise.all(saves);
  expect(state).toMatchObject({ applied: { index: 3 }, revisions: { length: MANY + 2 } });
  expect(ended).toEqual(['large', 'next', 'last']);
  expect(pauses).toBe(3);
});

it('a save to disk yields to the event loop after each large value, and stores all the data', async () => {
  let pauses = 0;
  const pause = async (): Promise<void> => {
    pauses += 1;
  };
  const disk = new CrashDisk();
  const identityFile = new MemoryIdentityFile();
  const store = await openStore(disk.mount(), { identityFile, pause });
  await store.load();
  const large = entries(1, 3, 1).map((entry) => ({ ...entry, data: Buffer.alloc(MEBIBYTE, entry.index) }));
  await store.save({ hardState: hard(1), entries: large });
  const writes = [2, 3].map((main) => putRevision(main, 0, `k${main}`, String(main).repeat(MEBIBYTE)));
  await store.save({ state: { writes, applied: applied(2, 1, 3) } });
  expect(pauses).toBe(2);
  await store.close();

  const again = await openStore(disk.mount(), { identityFile });
  const { entries: loaded } = await again.load();
  expect(loaded.map(({ index, data }, place) => [index, large[place]?.data.equals(data)])).toEqual([
    [1, true],
    [2, true],
    [3, true],
  ]);
  const state = await dumpState(await again.openState(), 1_000);
  expect(state.revisions.map(({ kv }) => kv.value.length)).toEqual([MEBIBYTE, MEBIBYTE]);
});
