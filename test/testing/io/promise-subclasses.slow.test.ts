/* oxlint-disable unicorn/no-thenable -- The subject is classes with their own `then`. */
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it, vi } from 'vitest';
import { trackCalls } from '../../../testing/index.ts';
import { PromiseSubclasses } from '../../../testing/io/promise-subclasses.ts';
import { startCluster } from '../../client/fixture.ts';

type Work = () => Promise<number>;

class Eager extends Promise<unknown> {
  override then(...handlers: []): Promise<never> {
    return super.then<never>(...handlers);
  }
}

class Wrapping extends Promise<unknown> {
  readonly response: Promise<number>;

  constructor(response: Promise<number>) {
    super((resolve) => resolve(null));
    this.response = response;
  }
  override then(...handlers: []): Promise<never> {
    return this.response.then<never>(...handlers);
  }
}

class Lazy extends Promise<unknown> {
  readonly start: Work;

  constructor(start: Work) {
    super(() => undefined);
    this.start = start;
  }
  override then(...handlers: []): Promise<never> {
    return this.start().then<never>(...handlers);
  }
}
void Object.defineProperty(Lazy, Symbol.species, { value: Promise });

async function startCall(promiseOf: (work: Work) => Promise<unknown>) {
  const cluster = await startCluster({ virtualGlobals: true });
  const counts = { started: 0, finished: 0 };
  const work = async () => {
    counts.started += 1;
    await sleep(200);
    return (counts.finished += 1);
  };
  const api = trackCalls(cluster, { send: () => promiseOf(work) });
  const { call } = await cluster.advanceUntil(
    new Promise<{ call: Promise<unknown> }>((done) => cluster.spawn('a', () => done({ call: api.send() }))),
  );
  await cluster.advance(10);
  return { cluster, counts, call };
}

describe('a subclass of Promise that a tracked call returns, and that is not awaited,', () => {
  it.each([
    ['settles by itself', (work: Work) => new Eager((resolve) => resolve(work()))],
    ['keeps its request in a field', (work: Work) => new Wrapping(work())],
  ])('stops virtual time if it %s', async (_, promiseOf) => {
    const { cluster, counts, call } = await startCall(promiseOf);
    expect(counts).toEqual({ started: 1, finished: 1 });
    expect(await cluster.advanceUntil(call)).toBe(1);
  });

  it('stops virtual time only twice if it needs virtual time to settle', { tags: 'expensive' }, async () => {
    class Gated extends Promise<void> {
      override then(...gatedHandlers: []): Promise<never> {
        return super.then<never>(...gatedHandlers);
      }
    }
    let settle = (): void => undefined;
    const freeze = vi.fn<() => () => void>(() => settle);
    const subclasses = new PromiseSubclasses({ freeze });
    for (let calls = 1; calls <= 3; calls += 1) {
      const call = new Gated((resolve) => (settle = resolve));
      subclasses.waitFor(call);
      if (calls < 3) await call.then();
      await sleep(0);
    }
    expect(freeze).toHaveBeenCalledTimes(2);
  });

  it('is not started if it starts in `then`', async () => {
    const { cluster, counts, call } = await startCall((work) => new Lazy(work));
    expect(counts.started).toBe(0);
    expect(await cluster.advanceUntil(call)).toBe(1);
  });
});

describe('the rejection of a subclass of Promise that a tracked call returns', () => {
  const error = new Error('the request failed');
  const eager = (work: Work) => new Eager((resolve) => resolve(work()));
  const wrapping = (work: Work) => new Wrapping(work());
  const handled = (promise: Promise<unknown>) => {
    promise.catch(() => undefined);
    return promise;
  };

  it.each([
    ['stays unhandled', eager, [error]],
    ['stays unhandled in a field', wrapping, [error]],
    ['is not reported if the dependency handles it', (work: Work) => handled(eager(work)), []],
  ])('%s', async (_, promiseOf, expected) => {
    const unhandled: unknown[] = [];
    const listeners = process.listeners('unhandledRejection');
    process.removeAllListeners('unhandledRejection').on('unhandledRejection', (reason) => unhandled.push(reason));
    try {
      await startCall((work) => promiseOf(() => work().then(() => Promise.reject(error))));
      await sleep(0);
    } finally {
      process.removeAllListeners('unhandledRejection');
      for (const listener of listeners) process.on('unhandledRejection', listener);
    }
    expect(unhandled).toEqual(expected);
  });
});

it('a stalled event loop does not use up the wait for a subclass of Promise', async () => {
  class Stalled extends Promise<unknown> {
    override then(...stalledHandlers: []): Promise<never> {
      return super.then<never>(...stalledHandlers);
    }
  }
  const stall = () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1_100);
  const { counts } = await startCall((work) => new Stalled((resolve) => resolve(sleep(0).then(stall).then(work))));
  expect(counts).toEqual({ started: 1, finished: 1 });
});
