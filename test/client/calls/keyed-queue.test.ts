import { getEventListeners } from 'node:events';
import { describe, expect, it } from 'vitest';
import { KeyedQueue } from '../../../client/calls/keyed-queue.ts';
import { VirtualClock } from '../../server/node/virtual-clock.ts';

const noTimeout = { timeout: Infinity };

class Setup {
  readonly clock = new VirtualClock();
  readonly queue: KeyedQueue;
  readonly log: string[] = [];
  readonly #ends = new Map<string, () => void>();

  constructor(waitingMax = 10) {
    this.queue = new KeyedQueue(this.clock, waitingMax);
  }

  /** Queues a task that runs until `end` is called. */
  run(text: string, options: Parameters<KeyedQueue['run']>[2] = noTimeout, name = 'name'): Promise<void> {
    const work = async (): Promise<void> => {
      this.log.push(text);
      await new Promise<void>((done) => this.#ends.set(text, done));
    };
    const run = this.queue.run(name, work, options);
    run.catch(() => this.log.push(`${text} left`));
    return run;
  }

  async end(text: string): Promise<void> {
    this.#ends.get(text)?.();
    await this.clock.settle();
  }
}

describe('KeyedQueue (runs async tasks one at a time per key)', () => {
  it('runs the tasks of one key in FIFO order, independently of other keys', async () => {
    const setup = new Setup();
    for (const text of ['a', 'b', 'c']) void setup.run(text);
    void setup.run('other', noTimeout, 'other name');
    await setup.clock.settle();
    expect(setup.log).toEqual(['a', 'other']);
    await setup.end('a');
    await setup.end('b');
    expect(setup.log).toEqual(['a', 'other', 'b', 'c']);
  });

  it('runs the next task after a task fails', async () => {
    const { queue } = new Setup();
    const failed = queue.run('name', () => Promise.reject(new Error('failed')), noTimeout);
    const next = queue.run('name', async () => 'done', noTimeout);
    await expect(failed).rejects.toThrow('failed');
    expect(await next).toBe('done');
  });

  it('rejects and skips a waiting task that times out or is aborted', async () => {
    const setup = new Setup();
    const abort = new AbortController();
    void setup.run('a');
    const late = setup.run('late', { timeout: 100 });
    const aborted = setup.run('aborted', { timeout: Infinity, signal: abort.signal });
    void setup.run('b');
    await setup.clock.advance(100);
    abort.abort('enough');
    await expect(late).rejects.toMatchObject({ code: 'DEADLINE_EXCEEDED', outcome: 'notApplied' });
    await expect(aborted).rejects.toMatchObject({ code: 'CANCELED', outcome: 'notApplied', cause: 'enough' });
    await setup.end('a');
    expect(setup.log).toEqual(['a', 'late left', 'aborted left', 'b']);
  });

  it('removes the timer and abort listener of a task that stops waiting', async () => {
    const setup = new Setup();
    const { signal } = new AbortController();
    const abort = new AbortController();
    void setup.run('a');
    const late = setup.run('late', { timeout: 100, signal });
    const aborted = setup.run('aborted', { timeout: 3_600_000, signal: abort.signal });
    await setup.clock.advance(100);
    abort.abort();
    await Promise.allSettled([late, aborted]);
    expect([setup.clock.pendingTimers, getEventListeners(signal, 'abort')]).toEqual([0, []]);
  });

  it('runs the next task if a waiting task is aborted just before it would start', async () => {
    const setup = new Setup();
    const abort = new AbortController();
    const done = setup.queue.run('name', async () => abort.abort(), noTimeout);
    const aborted = setup.run('aborted', { timeout: Infinity, signal: abort.signal });
    void setup.run('b');
    await done;
    await expect(aborted).rejects.toMatchObject({ code: 'CANCELED' });
    await setup.clock.settle();
    expect(setup.log.toSorted()).toEqual(['aborted left', 'b']);
  });

  it('rejects with TOO_MANY_WAITING beyond its limit of waiting tasks', async () => {
    const setup = new Setup(2);
    void setup.run('a');
    for (const text of ['b', 'c']) void setup.run(text, noTimeout);
    await expect(setup.run('d')).rejects.toMatchObject({ code: 'TOO_MANY_WAITING', outcome: 'notApplied' });
    await setup.end('a');
    void setup.run('e');
    await setup.end('b');
    await setup.end('c');
    expect(setup.log).toEqual(['a', 'd left', 'b', 'c', 'e']);
  });
});
