/**
 * Tests that GuardedEngine never closes a binding with calls in flight, calls it only while open, and maps its errors.
 */
import { beforeEach, describe, expect, test } from 'vitest';
import type { EngineBinding } from '../../../../server/storage/engine/engine-binding.ts';
import { EngineError, type KeyRange } from '../../../../server/storage/engine/engine.ts';
import { GuardedEngine } from '../../../../server/storage/engine/guarded-engine.ts';
import { expectCode, put } from './engine.contract.ts';
import { failureOf } from '../member-kit.ts';

const ALL: KeyRange = { gte: Buffer.from([0]), lt: Buffer.from([0xff]) };
const KEY = Buffer.from('k');

/** A binding whose calls, except for those that open and close it, stay pending until the test settles them. */
class StagedBinding implements EngineBinding {
  readonly name = 'memory';
  readonly files = undefined;
  readonly calls: string[] = [];
  readonly #pending = new Map<string, PromiseWithResolvers<unknown>>();

  async open(): Promise<void> {
    this.calls.push('open');
  }

  async enableWrites(): Promise<void> {}

  async flush(): Promise<void> {
    await this.#stage('flush');
  }

  async close(): Promise<void> {
    this.calls.push('close');
  }

  async write(): Promise<void> {
    await this.#stage('write');
  }

  async getMany(): Promise<readonly (Buffer | undefined)[]> {
    await this.#stage('getMany');
    return [undefined];
  }

  iterate(): ReturnType<EngineBinding['iterate']> {
    return {
      next: async () => {
        await this.#stage('next');
        return [];
      },
      close: async () => {
        this.calls.push('closeIterator');
      },
    };
  }

  async compactRange(): Promise<void> {
    await this.#stage('compactRange');
  }

  async allocatedBytes(): Promise<number> {
    await this.#stage('allocatedBytes');
    return 0;
  }

  async checkFiles(): Promise<void> {
    await this.#stage('checkFiles');
  }

  end(call: string): void {
    this.#pending.get(call)?.resolve(undefined);
  }

  fail(call: string, error: Error): void {
    this.#pending.get(call)?.reject(error);
  }

  async #stage(call: string): Promise<void> {
    this.calls.push(call);
    const done = Promise.withResolvers<unknown>();
    this.#pending.set(call, done);
    await done.promise;
    this.calls.push(`${call} ended`);
  }
}

let binding: StagedBinding;
let engine: GuardedEngine;

beforeEach(async () => {
  binding = new StagedBinding();
  engine = new GuardedEngine(binding);
  await engine.open();
});

async function flushMicrotasks(): Promise<void> {
  for (let turn = 0; turn < 50; turn += 1) await Promise.resolve();
}

const calls: readonly (readonly [string, () => Promise<unknown>])[] = [
  ['write', () => engine.write([put('k', 'v')])],
  ['flush', () => engine.flush()],
  ['getMany', () => engine.get(KEY)],
  ['compactRange', () => engine.compactRange(ALL)],
  ['allocatedBytes', () => engine.allocatedBytes()],
  ['checkFiles', () => engine.checkFiles(async () => undefined)],
  ['next', () => engine.iterate(ALL).next(1)],
];

describe.each(calls)('a pending storage engine call (%s)', (call, start) => {
  test('makes close() wait until the call completes', async () => {
    const work = start();
    await flushMicrotasks();
    const closing = engine.close();
    await flushMicrotasks();
    expect(binding.calls).toEqual(['open', call]);
    binding.end(call);
    await Promise.all([work, closing]);
    const iterator = call === 'next' ? ['closeIterator'] : [];
    expect(binding.calls).toEqual(['open', call, `${call} ended`, ...iterator, 'close']);
  });

  test('rejects with the EngineError of the native binding, and does not block close() after failing', async () => {
    const cause = new EngineError('CORRUPTION', 'a bad block');
    const work = failureOf(start());
    await flushMicrotasks();
    const closing = engine.close();
    binding.fail(call, cause);
    expect(await work).toBe(cause);
    await closing;
    expect(binding.calls.at(-1)).toBe('close');
  });

  test('wraps a failure that is not an EngineError in an EngineError with code IO', async () => {
    const work = failureOf(start());
    await flushMicrotasks();
    const cause = new Error('strange');
    binding.fail(call, cause);
    expect(await work).toMatchObject({ name: 'EngineError', code: 'IO', cause });
  });
});

test.each(calls.slice(0, 2))(
  'after a failed %s, no write, flush or compaction reaches the binding',
  async (call, start) => {
    const work = start();
    binding.fail(call, new EngineError('NO_SPACE', 'the disk is full'));
    await expectCode(work, 'NO_SPACE');
    await expectCode(engine.write([put('a', '1')]), 'NO_SPACE');
    await expectCode(engine.flush(), 'NO_SPACE');
    await expectCode(engine.compactRange(ALL), 'NO_SPACE');
    expect(binding.calls).toEqual(['open', call]);
  },
);

test('a storage engine instance cannot be opened twice, whether the first open succeeded or failed', async () => {
  await expectCode(engine.open(), 'INVALID_ARGUMENT');
  const locked = new StagedBinding();
  locked.open = () => Promise.reject(new EngineError('LOCKED', 'in use'));
  const failing = new GuardedEngine(locked);
  await expectCode(failing.open(), 'LOCKED');
  await expectCode(failing.open(), 'CLOSED');
  await expectCode(failing.get(KEY), 'CLOSED');
  await failing.close();
  expect(locked.calls).toEqual([]);
});

test('the binding is closed, which releases its lock, if it cannot become writable', async () => {
  const full = new StagedBinding();
  full.enableWrites = () => Promise.reject(new EngineError('NO_SPACE', 'the disk is full'));
  await expectCode(new GuardedEngine(full).open(), 'NO_SPACE');
  expect(full.calls).toEqual(['open', 'close']);
});
