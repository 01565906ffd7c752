/** Tests the write queue: one write in flight, group commit, and no batch durable without the earlier ones. */
import { describe, expect, test } from 'vitest';
import { EngineError, engineLimits, type EngineOp } from '../../../../server/storage/engine/engine.ts';
import { WriteQueue } from '../../../../server/storage/engine/write-queue.ts';
import { failureOf } from '../member-kit.ts';

interface Write {
  /** The key names of each batch. */
  readonly batches: readonly string[];
  readonly sync: boolean;
  readonly done: PromiseWithResolvers<void>;
}

/** Returns a queue whose writes stay pending until the test settles them. */
function stagedQueue(): { queue: WriteQueue; writes: Write[]; started: (count: number) => Promise<Write> } {
  const writes: Write[] = [];
  const queue = new WriteQueue((batches, sync) => {
    const done = Promise.withResolvers<void>();
    writes.push({ batches: batches.map(namesOf), sync, done });
    return done.promise;
  });
  const started = async (count: number): Promise<Write> => {
    for (let turn = 0; turn < 100 && writes.length < count; turn += 1) await Promise.resolve();
    const write = writes[count - 1];
    if (write === undefined) throw new Error(`write ${count} has not begun`);
    return write;
  };
  return { queue, writes, started };
}

/** Returns a queue whose writes finish immediately. */
function instantQueue(mayLose = false): { queue: WriteQueue; written: string[] } {
  const written: string[] = [];
  const queue = new WriteQueue(async (batches, sync) => {
    written.push(`${batches.map(namesOf).join(' ')}${sync ? ' synced' : ''}`);
  }, mayLose);
  return { queue, written };
}

function namesOf(ops: readonly EngineOp[]): string {
  return ops.map(({ key }) => key.toString()).join('+');
}

function batch(...names: readonly string[]): readonly EngineOp[] {
  return names.map((name) => ({ type: 'put', key: Buffer.from(name), value: Buffer.alloc(0) }));
}

describe('group commit in the disk write queue', () => {
  test('batches enqueued in the same tick share one write, in order', async () => {
    const { queue, written } = instantQueue();
    await Promise.all([queue.enqueue(batch('a', 'b'), 2, false), queue.enqueue(batch('c'), 1, true)]);
    expect(written).toEqual(['a+b c synced']);
  });

  test('batches enqueued during a write are merged into the next write', async () => {
    const { queue, writes, started } = stagedQueue();
    const first = queue.enqueue(batch('a'), 1, true);
    (await started(1)).done.promise.catch(() => undefined);
    const later = ['b', 'c', 'd'].map((name) => queue.enqueue(batch(name), 1, name === 'c'));
    for (let turn = 0; turn < 20; turn += 1) await Promise.resolve();
    expect(writes.length).toBe(1);
    writes[0]?.done.resolve();
    await first;
    const second = await started(2);
    expect(second.batches).toEqual(['b', 'c', 'd']);
    expect(second.sync).toBe(true);
    second.done.resolve();
    await Promise.all(later);
  });

  test('skips fsync during a bulk load, unless a batch requests it', async () => {
    const { queue, written } = instantQueue(true);
    for (const [name, bytes] of [
      ['a', 1],
      ['b', 2_000_000],
    ] as const)
      await queue.enqueue(batch(name), bytes, false);
    await queue.enqueue(batch('c'), 1, true);
    expect(written).toEqual(['a', 'b', 'c synced']);
  });

  test('a group is limited to 1 MiB, and a larger batch is written alone', async () => {
    const { queue, written } = instantQueue();
    const sizes = [600_000, 400_000, 100_000, 2_000_000, 1];
    await Promise.all(sizes.map((bytes, i) => queue.enqueue(batch(`${i}`), bytes, true)));
    expect(written).toEqual(['0 1 synced', '2 synced', '3 synced', '4 synced']);
  });

  test('idle() resolves when all queued batches are written', async () => {
    const { queue, writes, started } = stagedQueue();
    await queue.idle();
    const work = queue.enqueue(batch('a'), 1, false);
    let isIdle = false;
    const idle = queue.idle().then(() => {
      isIdle = true;
    });
    await started(1);
    expect(isIdle).toBe(false);
    writes[0]?.done.resolve();
    await Promise.all([work, idle]);
  });
});

describe('a batch that is queued for the disk without requesting fsync', () => {
  test('is written again with the next batch and fsynced, so that a crash leaves no gap', async () => {
    const { queue, written } = instantQueue();
    for (const name of ['a', 'b', 'c', 'd']) await queue.enqueue(batch(name), 1, false);
    expect(written).toEqual(['a', 'a b synced', 'c', 'c d synced']);
  });

  test('is repeated in the next write for crash safety, but not in the writes after that fsync', async () => {
    const { queue, written } = instantQueue();
    await queue.enqueue(batch('a'), 1, false);
    await queue.enqueue(batch('b'), 1, true);
    await queue.enqueue(batch('c'), 1, true);
    expect(written).toEqual(['a', 'a b synced', 'c synced']);
  });

  test('becomes durable when a later batch requests fsync, even an empty one', async () => {
    const { queue, written } = instantQueue();
    await queue.enqueue([], 0, true);
    await queue.enqueue(batch('a'), 1, false);
    await queue.enqueue([], 0, false);
    expect(written).toEqual(['a']);
    await queue.enqueue([], 0, true);
    await queue.enqueue([], 0, true);
    expect(written).toEqual(['a', 'a synced']);
  });

  test('is fsynced anyway if it exceeds 64 KiB', async () => {
    const { queue, written } = instantQueue();
    await queue.enqueue(batch('a'), 64 * 1024, false);
    await queue.enqueue(batch('b'), 64 * 1024 + 1, false);
    await queue.enqueue(batch('c'), 64 * 1024 + 1, false);
    expect(written).toEqual(['a', 'a b synced', 'c synced']);
  });

  test('survives a crash whenever a later batch survives it', async () => {
    // Each run: random sync flags. A crash may drop any unsynced record, and keeps all records up to a synced one.
    for (let seed = 0; seed < 64; seed += 1) {
      const records: { readonly names: readonly string[]; readonly sync: boolean }[] = [];
      const queue = new WriteQueue(async (batches, sync) => {
        records.push({ names: batches.map(namesOf), sync });
      });
      for (let bit = 0; bit < 6; bit += 1) await queue.enqueue(batch(`${bit}`), 1, (seed & (1 << bit)) !== 0);
      expectPrefixes(records);
    }
  });
});

function expectPrefixes(records: readonly { readonly names: readonly string[]; readonly sync: boolean }[]): void {
  for (let end = 0; end <= records.length; end += 1) {
    // The crash comes while record `end` is being written; unsynced ones after the last synced one may be lost.
    const lastSynced = records.slice(0, end).findLastIndex(({ sync }) => sync);
    const durable = records.slice(0, lastSynced + 1);
    const loose = records.slice(lastSynced + 1, end + 1);
    for (let kept = 0; kept < 1 << loose.length; kept += 1) {
      const found = new Set(
        [...durable, ...loose.filter((_, i) => (kept & (1 << i)) !== 0)].flatMap(({ names }) => names),
      );
      const newest = Math.max(-1, ...[...found].map(Number));
      expect(found.size, `records ${JSON.stringify(records)}, end ${end}, kept ${kept}`).toBe(newest + 1);
    }
  }
}

describe('WriteQueue after a failed write', () => {
  test('rejects queued and later batches with the same error code', async () => {
    const { queue, writes, started } = stagedQueue();
    const first = failureOf(queue.enqueue(batch('a'), 1, true));
    await started(1);
    const waiting = failureOf(queue.enqueue(batch('b'), 1, true));
    writes[0]?.done.reject(new EngineError('NO_SPACE', 'No space left on device'));
    expect(await first).toMatchObject({ code: 'NO_SPACE', message: 'No space left on device' });
    expect(await waiting).toMatchObject({ code: 'NO_SPACE', cause: await first });
    await queue.idle();
    const later = await failureOf(queue.enqueue(batch('c'), 1, false));
    expect(later).toMatchObject({ code: 'NO_SPACE' });
    expect(later.message).toContain('an earlier write failed');
    expect(writes.length).toBe(1);
  });

  test('reports an unknown error as IO', async () => {
    const queue = new WriteQueue(() => Promise.reject(new Error('EIO')));
    const failure = await failureOf(queue.enqueue(batch('a'), 1, true));
    expect(failure).toMatchObject({ name: 'EngineError', code: 'IO' });
  });
});

test('a full disk write queue rejects a new batch, and writes the batches that are already queued', async () => {
  const { queue, written } = instantQueue();
  const count = engineLimits.waitingBatchesMax;
  const accepted = Array.from({ length: count }, (_, i) => queue.enqueue(batch(`${i}`), 1, false));
  const failure = await failureOf(queue.enqueue(batch('one too many'), 1, false));
  expect(failure).toMatchObject({ code: 'INVALID_ARGUMENT' });
  expect(failure.message).toContain(`${count}`);
  await Promise.all(accepted);
  expect(written.length).toBe(1);
  await queue.enqueue(batch('after'), 1, true);
});
