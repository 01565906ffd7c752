import { describe, expect, it } from 'vitest';
import { SerialQueue } from '../../../server/lib/serial-queue.ts';

const nextTurn = () => new Promise(setImmediate);

describe('SerialQueue', () => {
  it('starts a task synchronously when idle, and each later task after the previous one has settled', async () => {
    const queue = new SerialQueue();
    const started: number[] = [];
    const tasks = [0, 1, 2].map(() => Promise.withResolvers<number>());
    const results = tasks.map(({ promise }, place) => queue.run(() => (started.push(place), promise)));
    expect(started).toEqual([0]);
    for (const [place, { resolve }] of tasks.entries()) {
      await nextTurn();
      expect([started.length, queue.isIdle]).toEqual([place + 1, false]);
      resolve(place * 10);
    }
    expect(await Promise.all(results)).toEqual([0, 10, 20]);
    expect(queue.isIdle).toBe(true);
  });

  it('reports a failure only to the caller of the failed task', async () => {
    const queue = new SerialQueue();
    const failed = queue.run(() => Promise.reject(new Error('EIO')));
    const settled = queue.settled();
    const next = queue.run(async () => 'done');
    await expect(failed).rejects.toThrow('EIO');
    await expect(settled).resolves.toBeUndefined();
    expect(await next).toBe('done');
    expect(queue.isIdle).toBe(true);
  });

  it('resolves `settled` after the earlier tasks, without waiting for later ones', async () => {
    const queue = new SerialQueue();
    const events: string[] = [];
    void queue.run(() => nextTurn().then(() => events.push('earlier task')));
    const settled = queue.settled();
    void queue.run(() => new Promise(() => undefined));
    await settled;
    expect([events, queue.isIdle]).toEqual([['earlier task'], false]);
  });
});
