/**
 * The contract test suite of the Engine interface. Each implementation runs it with its own `EngineFixture`. Tests of
 * engine-specific behavior belong elsewhere.
 */
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { EngineError, engineLimits } from '../../../../server/storage/engine/engine.ts';
import type {
  Engine,
  EngineErrorCode,
  EngineIterator,
  EngineOp,
  KeyRange,
} from '../../../../server/storage/engine/engine.ts';

export interface EngineFixture {
  /** Returns a new engine object on the same disk, which is initially empty. */
  create(): Engine;
  dispose(): Promise<void>;
}

export const ALL: KeyRange = { gte: Buffer.from([0]), lt: Buffer.from([0xff]) };

export function describeEngine(name: string, setUp: () => Promise<EngineFixture>): void {
  describe(`storage engine contract: ${name}`, () => {
    let fixture: EngineFixture;
    let engine: Engine;

    beforeEach(async () => {
      fixture = await setUp();
      engine = fixture.create();
      await engine.open();
    });

    afterEach(async () => {
      await engine.close();
      await fixture.dispose();
    });

    const reopen = async (options = { isReadOnly: false }): Promise<void> => {
      await Promise.all([engine.flush(), engine.close()]);
      engine = fixture.create();
      await engine.open(options);
    };

    describe('batches and reads', () => {
      test('an absent key reads as undefined', async () => {
        expect(await engine.get(key('a'))).toBeUndefined();
      });

      test('a batch puts and deletes in the order of its operations', async () => {
        await engine.write([put('a', '1'), put('b', '2'), del('a'), put('c', '3'), put('b', '4')]);
        expect(await contents(engine)).toEqual(['b=4', 'c=3']);
      });

      test('getMany returns values in key argument order, including missing and repeated keys', async () => {
        await engine.write([put('a', '1'), put('c', '3')]);
        const values = await engine.getMany([key('c'), key('b'), key('a'), key('c')]);
        expect(values.map(text)).toEqual(['3', undefined, '1', '3']);
        expect(await engine.getMany([])).toEqual([]);
      });

      test('empty and zero-filled values round-trip', async () => {
        const values = [0, 1, 2, 5].map((length) => Buffer.alloc(length));
        const keys = values.map((_, i) => key(`k${i}`));
        await engine.write(values.map((value, i) => ({ type: 'put', key: at(keys, i), value })));
        await reopen();
        expect(await engine.getMany(keys)).toEqual(values);
        const iterated = await drain(engine.iterate(ALL), 10);
        expect(iterated.map(([, value]) => value.length)).toEqual([0, 1, 2, 5]);
      });

      test('keys and values hold any bytes, and keys sort bytewise', async () => {
        const every = Buffer.from(Array.from({ length: 256 }, (_, i) => i));
        const keys = [[1], [1, 0], [1, 0, 0], [1, 0x7f], [1, 0x80], [1, 0xff], [2]].map((bytes) => Buffer.from(bytes));
        await engine.write([...keys].reverse().map((k) => ({ type: 'put', key: k, value: every })));
        const pairs = await drain(engine.iterate(ALL), 3);
        expect(pairs.map(([k]) => k)).toEqual(keys);
        expect(pairs.every(([, value]) => value.equals(every))).toBe(true);
      });

      test('a value of 8 MiB reads back', async () => {
        const value = Buffer.alloc(8 * 1024 * 1024, 'quorate');
        await engine.write([{ type: 'put', key: key('large'), value }]);
        await reopen();
        expect((await engine.get(key('large')))?.equals(value)).toBe(true);
      });

      test('mutating a returned buffer does not change the stored value', async () => {
        await engine.write([put('a', '1')]);
        (await engine.get(key('a')))?.fill(0x78);
        for (const [, value] of await drain(engine.iterate(ALL), 1)) value.fill(0x78);
        expect(await contents(engine)).toEqual(['a=1']);
      });
    });

    describe('order and durability', () => {
      test('batches take effect in the order of the calls', async () => {
        const writes = Array.from({ length: 300 }, (_, i) => engine.write([put('k', `${i}`)]));
        await Promise.all(writes);
        expect(text(await engine.get(key('k')))).toBe('299');
      });

      test('a batch of thousands of operations is applied atomically and in order', async () => {
        const many = Array.from({ length: 4_500 }, (_, i) => put(`k${i}`, 'first'));
        const deleted = many.slice(2).map(({ key }) => ({ type: 'del', key }) as const);
        let isWritten = false;
        const written = engine.write([...many, ...deleted, put('k1', 'last')]).then(() => (isWritten = true));
        while (!isWritten) expect([undefined, 'last']).toContain(text(await engine.get(key('k1'))));
        await written;
        await reopen();
        expect(await contents(engine)).toEqual(['k0=first', 'k1=last']);
      });

      test('a write is visible to every read made after it resolved', async () => {
        for (let i = 0; i < 50; i += 1) {
          await engine.write([put('k', `${i}`), put(`k${i}`, 'x')]);
          expect(text(await engine.get(key('k')))).toBe(`${i}`);
          expect((await contents(engine)).length).toBe(i + 2);
        }
      });

      test('flushed writes survive a close', async () => {
        await engine.write([put('a', '1'), put('b', '2')]);
        await engine.flush();
        await engine.write([del('a'), put('c', '3')]);
        await reopen();
        expect(await contents(engine)).toEqual(['b=2', 'c=3']);
      });

      test('an empty batch and a flush without writes resolve', async () => {
        await engine.write([]);
        await engine.flush();
        await engine.write([put('a', '1')]);
        await engine.write([]);
        expect(await contents(engine)).toEqual(['a=1']);
      });

      test('a small batch takes effect after an earlier large one that is still in flight', async () => {
        const many = Array.from({ length: 4_500 }, (_, i) => put(`k${i}`, 'large'));
        const writes = [[put('k0', 'before')], many, [put('k4499', 'after')]].map((ops) => engine.write(ops));
        await engine.flush();
        expect((await engine.getMany([key('k0'), key('k4499')])).map(text)).toEqual(['large', 'after']);
        await Promise.all(writes);
      });

      test('close waits for the writes and reads in flight', async () => {
        const writes = Array.from({ length: 20 }, (_, i) => engine.write([put(`k${i + 10}`, 'x')]));
        const reads = Promise.all(Array.from({ length: 20 }, () => engine.get(key('k10'))));
        await reopen();
        await Promise.all(writes);
        expect((await reads).length).toBe(20);
        expect((await contents(engine)).length).toBe(20);
      });
    });

    describe('iterators', () => {
      beforeEach(async () => {
        await engine.write(['a', 'b', 'c', 'd', 'e'].map((k) => put(k, k)));
      });

      test('ranges are half-open', async () => {
        const range = { gte: key('b'), lt: key('d') };
        expect((await drain(engine.iterate(range), 10)).map(([k]) => k.toString())).toEqual(['b', 'c']);
        expect(await drain(engine.iterate({ gte: key('d'), lt: key('b') }), 10)).toEqual([]);
        expect(await drain(engine.iterate({ gte: key('c'), lt: key('c') }), 10)).toEqual([]);
        expect(await drain(engine.iterate({ gte: key('x'), lt: key('z') }), 10)).toEqual([]);
      });

      test('next returns at most the requested count, and empty lists after the end', async () => {
        const iterator = engine.iterate(ALL);
        const keys: string[] = [];
        for (;;) {
          const pairs = await iterator.next(2);
          if (pairs.length === 0) break;
          expect(pairs.length).toBeLessThanOrEqual(2);
          keys.push(...pairs.map(([k]) => k.toString()));
        }
        expect(keys).toEqual(['a', 'b', 'c', 'd', 'e']);
        expect(await iterator.next(2)).toEqual([]);
        expect(await iterator.next(1)).toEqual([]);
        await iterator.close();
      });

      test('an iterator shows the state at its creation, whatever is written afterwards', async () => {
        const iterator = engine.iterate(ALL);
        await engine.write([del('b'), put('c', 'changed'), put('f', 'new')]);
        const first = await iterator.next(1);
        await engine.write([del('e'), put('aa', 'new')]);
        await engine.compactRange(ALL);
        const pairs = [...first, ...(await drain(iterator, 2))];
        expect(pairs.map(([k, v]) => `${text(k)}=${text(v)}`)).toEqual(['a=a', 'b=b', 'c=c', 'd=d', 'e=e']);
        expect(await contents(engine)).toEqual(['a=a', 'aa=new', 'c=changed', 'd=d', 'f=new']);
      });

      test('several iterators can run concurrently', async () => {
        const iterators = Array.from({ length: 5 }, () => engine.iterate(ALL));
        const all = await Promise.all(iterators.map((iterator) => drain(iterator, 2)));
        expect(all.map((pairs) => pairs.length)).toEqual([5, 5, 5, 5, 5]);
      });

      test('next returns smaller pages for large values and skips none', async () => {
        const value = Buffer.alloc(engineLimits.iterateBytesTarget / 2 + 1, 'v');
        const keys = Array.from({ length: 9 }, (_, i) => key(`large${i}`));
        await engine.write(keys.map((k) => ({ type: 'put', key: k, value })));
        const iterator = engine.iterate({ gte: key('large'), lt: key('largf') });
        let count = 0;
        for (;;) {
          const pairs = await iterator.next(1000);
          if (pairs.length === 0) break;
          expect(pairs.length).toBeLessThanOrEqual(3);
          count += pairs.length;
        }
        await iterator.close();
        expect(count).toBe(9);
      });

      test('close is idempotent, and next after it is refused', async () => {
        const iterator = engine.iterate(ALL);
        await iterator.next(1);
        await Promise.all([iterator.close(), iterator.close()]);
        await iterator.close();
        await expectCode(iterator.next(1), 'CLOSED');
      });

      test('an iterator may be closed before its first next, and while next is in flight', async () => {
        await engine.iterate(ALL).close();
        const iterator = engine.iterate(ALL);
        const next = iterator.next(1000);
        await iterator.close();
        expect((await next).length).toBeGreaterThan(0);
      });

      test('a concurrent second next fails with INVALID_ARGUMENT', async () => {
        const iterator = engine.iterate(ALL);
        const first = iterator.next(1);
        await expectCode(iterator.next(1), 'INVALID_ARGUMENT');
        expect((await first).length).toBe(1);
        await iterator.close();
      });

      test('closing the engine closes its iterators; closing them afterwards is safe', async () => {
        const idle = engine.iterate(ALL);
        const busy = engine.iterate(ALL);
        const next = busy.next(1000);
        await engine.close();
        expect((await next).length).toBeGreaterThan(0);
        await expectCode(idle.next(1), 'CLOSED');
        await expectCode(busy.next(1), 'CLOSED');
        await idle.close();
        await busy.close();
      });
    });

    describe('read-only mode', () => {
      test('the engine serves reads, and rejects changes until enableWrites', async () => {
        await engine.write([put('a', '1')]);
        await reopen({ isReadOnly: true });
        expect([text(await engine.get(key('a'))), await contents(engine)]).toEqual(['1', ['a=1']]);
        await expectCode(engine.write([put('b', '2')]), 'INVALID_ARGUMENT');
        await expectCode(engine.flush(), 'INVALID_ARGUMENT');
        await expectCode(engine.compactRange(ALL), 'INVALID_ARGUMENT');
        await engine.enableWrites();
        await engine.write([put('c', '3')]);
        await engine.enableWrites();
        expect(await contents(engine)).toEqual(['a=1', 'c=3']);
      });

      test('an engine without data reads as empty, and holds the lock', async () => {
        await reopen({ isReadOnly: true });
        expect([await engine.get(key('a')), await contents(engine)]).toEqual([undefined, []]);
        await expectCode(fixture.create().open({ isReadOnly: true }), 'LOCKED');
      });
    });

    describe('lifecycle', () => {
      test('every call before open fails with CLOSED', async () => {
        await engine.close();
        await expectEveryCallClosed(fixture.create());
      });

      test('every call after close fails with CLOSED', async () => {
        await engine.close();
        await expectEveryCallClosed(engine);
        await expectCode(engine.open(), 'CLOSED');
      });

      test('every call during close fails with CLOSED', async () => {
        const closing = engine.close();
        await expectEveryCallClosed(engine);
        await closing;
      });

      test('close is idempotent, also before open', async () => {
        await Promise.all([engine.close(), engine.close()]);
        await engine.close();
        const fresh = fixture.create();
        await fresh.close();
        await expectCode(fresh.open(), 'CLOSED');
      });

      test('close waits for a pending open, then closes the engine', async () => {
        await engine.close();
        const fresh = fixture.create();
        const opening = fresh.open();
        await fresh.close();
        await opening;
        await expectEveryCallClosed(fresh);
        engine = fixture.create();
        await engine.open();
      });

      test('a second instance fails with LOCKED until the first one closes', async () => {
        await engine.write([put('a', '1')]);
        const second = fixture.create();
        await expectCode(second.open(), 'LOCKED');
        await expectEveryCallClosed(second);
        await second.close();
        expect(await contents(engine)).toEqual(['a=1']);
        await reopen();
        expect(await contents(engine)).toEqual(['a=1']);
      });
    });

    describe('arguments', () => {
      const notABuffer = new Uint8Array([1, 2, 3]) as Buffer; // An untyped caller could pass this.

      test('invalid arguments change nothing and leave the engine usable', async () => {
        const tooLong = Buffer.alloc(engineLimits.keyBytesMax + 1);
        const badBatches: readonly (readonly EngineOp[])[] = [
          [put('a', '1'), { type: 'put', key: notABuffer, value: Buffer.from('x') }],
          [put('a', '1'), { type: 'put', key: Buffer.from('x'), value: notABuffer }],
          [put('a', '1'), { type: 'del', key: notABuffer }],
          [put('a', '1'), { type: 'put', key: Buffer.alloc(0), value: Buffer.from('x') }],
          [put('a', '1'), { type: 'del', key: Buffer.alloc(0) }],
          [put('a', '1'), { type: 'del', key: tooLong }],
          [put('a', '1'), { type: 'put', key: key('b'), value: Buffer.alloc(engineLimits.valueBytesMax + 1) }],
        ];
        for (const batch of badBatches) await expectCode(engine.write(batch), 'INVALID_ARGUMENT');
        for (const bad of [notABuffer, Buffer.alloc(0), tooLong]) {
          await expectCode(engine.get(bad), 'INVALID_ARGUMENT');
          await expectCode(engine.getMany([key('a'), bad]), 'INVALID_ARGUMENT');
          await expectCode(engine.compactRange({ gte: key('a'), lt: bad }), 'INVALID_ARGUMENT');
          expectThrownCode(() => engine.iterate({ gte: bad, lt: key('a') }), 'INVALID_ARGUMENT');
          expectThrownCode(() => engine.iterate({ gte: key('a'), lt: bad }), 'INVALID_ARGUMENT');
        }
        expect(await contents(engine)).toEqual([]);
        await engine.write([put('a', '1')]);
        expect(await contents(engine)).toEqual(['a=1']);
      });

      test('key length, getMany count and page size are accepted up to their limits', async () => {
        const longest = Buffer.alloc(engineLimits.keyBytesMax, 'k');
        await engine.write([{ type: 'put', key: longest, value: Buffer.from('1') }]);
        expect(text(await engine.get(longest))).toBe('1');
        expect(await drain(engine.iterate(ALL), 1)).toEqual([[longest, key('1')]]);
        const keys = Array.from({ length: engineLimits.getKeysMax }, () => key('k'));
        expect((await engine.getMany(keys)).length).toBe(engineLimits.getKeysMax);
        await expectCode(engine.getMany([...keys, key('k')]), 'INVALID_ARGUMENT');
        const iterator = engine.iterate(ALL);
        for (const bad of [0, -1, 1.5, Number.NaN, engineLimits.iterateEntriesMax + 1]) {
          await expectCode(iterator.next(bad), 'INVALID_ARGUMENT');
        }
        expect((await iterator.next(engineLimits.iterateEntriesMax)).length).toBe(1);
        await iterator.close();
      });

      test('the bounds of a range are accepted up to the key limit together', async () => {
        await engine.write([put('b', '1')]);
        const [gte, lt] = ['a', 'c'].map((letter) => Buffer.alloc(engineLimits.keyBytesMax / 2, letter)) as [
          Buffer,
          Buffer,
        ];
        expect(await drain(engine.iterate({ gte, lt }), 10)).toEqual([[key('b'), key('1')]]);
        await engine.compactRange({ gte, lt });
        expectThrownCode(() => engine.iterate({ gte, lt: Buffer.concat([lt, key('c')]) }), 'INVALID_ARGUMENT');
      });
    });

    test('allocatedBytes reflects written data, and compactRange keeps live keys', async () => {
      const value = Buffer.alloc(1000, 'v');
      for (let round = 0; round < 4; round += 1) {
        const ops = Array.from({ length: 500 }, (_, i): EngineOp => ({ type: 'put', key: key(`k${i}`), value }));
        await engine.write(ops);
      }
      await engine.flush();
      const full = await engine.allocatedBytes();
      expect(full).toBeGreaterThan(10_000);
      await engine.write(Array.from({ length: 499 }, (_, i) => del(`k${i}`)));
      await engine.compactRange(ALL);
      await engine.checkFiles(async () => undefined);
      expect((await drain(engine.iterate(ALL), 10)).map(([k]) => text(k))).toEqual(['k499']);
    });
  });
}

export function key(name: string): Buffer {
  return Buffer.from(name, 'latin1');
}

export function put(name: string, value: string): EngineOp {
  return { type: 'put', key: key(name), value: Buffer.from(value, 'latin1') };
}

export function del(name: string): EngineOp {
  return { type: 'del', key: key(name) };
}

export async function contents(engine: Engine): Promise<readonly string[]> {
  const pairs = await drain(engine.iterate(ALL), 100);
  return pairs.map(([k, v]) => `${text(k)}=${text(v)}`);
}

export async function drain(iterator: EngineIterator, step: number): Promise<readonly (readonly [Buffer, Buffer])[]> {
  const all: (readonly [Buffer, Buffer])[] = [];
  for (;;) {
    const pairs = await iterator.next(step);
    if (pairs.length === 0) break;
    all.push(...pairs);
  }
  await iterator.close();
  return all;
}

export async function expectCode(work: Promise<unknown>, code: EngineErrorCode): Promise<void> {
  const error = await work.then(
    () => undefined,
    (reason: unknown) => reason,
  );
  expect(error).toBeInstanceOf(EngineError);
  expect(error).toMatchObject({ code });
}

function expectThrownCode(work: () => unknown, code: EngineErrorCode): void {
  expect(work).toThrowError(expect.objectContaining({ name: 'EngineError', code }));
}

async function expectEveryCallClosed(engine: Engine): Promise<void> {
  await expectCode(engine.write([put('a', '1')]), 'CLOSED');
  await expectCode(engine.write([]), 'CLOSED');
  await expectCode(engine.flush(), 'CLOSED');
  await expectCode(engine.enableWrites(), 'CLOSED');
  await expectCode(engine.get(key('a')), 'CLOSED');
  await expectCode(engine.getMany([key('a')]), 'CLOSED');
  await expectCode(engine.getMany([]), 'CLOSED');
  await expectCode(engine.compactRange(ALL), 'CLOSED');
  await expectCode(engine.allocatedBytes(), 'CLOSED');
  await expectCode(
    engine.checkFiles(async () => undefined),
    'CLOSED',
  );
  expectThrownCode(() => engine.iterate(ALL), 'CLOSED');
  expectThrownCode(() => engine.share(ALL, 1), 'CLOSED');
}

function text(bytes: Buffer | undefined): string | undefined {
  return bytes?.toString('latin1');
}

function at<T>(list: readonly T[], index: number): T {
  const value = list[index];
  if (value === undefined) throw new Error(`no element ${index}`);
  return value;
}
