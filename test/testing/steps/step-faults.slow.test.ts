/** Tests the faults that `explore` places at an application's own steps. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { runInThisContext } from 'node:vm';
import { describe, expect, it } from 'vitest';
import type { AcquireOptions, Client } from '../../../client/index.ts';
import { Grant } from '../../../client/recipes/locks/grant.ts';
import { explore, type Fault, type TestCluster, type TestProcess } from '../../../testing/index.ts';
import { failureOf, OPTIONS } from '../instance-fixture.ts';

type Body = (lock: Grant, process: TestProcess, client: Client) => Promise<unknown>;

const savedSleep = promisify(setTimeout);
const atStep = (kind: Fault['kind'], step: number): Fault => ({ kind, targets: ['a'], duration: 5_000, at: 0, step });

/** Runs `body` under one lock in two instances, and resolves when each has finished once. */
function underLock(cluster: TestCluster, body: Body, options: AcquireOptions = {}): Promise<unknown> {
  const run = (client: Client, process: TestProcess) =>
    client
      .mutex('m')
      .run((lock) => body(lock, process, client), options)
      .catch((error) => assert.equal(error.name, 'QuorateError', error));
  return Promise.all(
    ['a', 'b'].map((name) => new Promise((done) => cluster.spawn(name, (...args) => run(...args).then(done)))),
  );
}

const unfenced =
  (options: AcquireOptions = {}, workMs = 5) =>
  async (cluster: TestCluster) => {
    let [stock, added] = [0, 0];
    const restock: Body = async (lock, { track }) => {
      const seen = await sleep(workMs).then(() => stock);
      lock.assertHeld();
      await track(async () => ([stock, added] = [seen + 1, added + 1])); // the unfenced write
    };
    await underLock(cluster, restock, options);
    assert.equal(stock, added, 'lost update');
  };

describe('a fault at a step', () => {
  it.each([
    [1, 'waits for the timer', []],
    [2, 'waits for the timer', ['slept']],
    [3, 'is about to make the call', ['slept', 'slept again']],
    [4, 'waits for the result of the call', ['slept', 'slept again', 'called']],
    [5, 'has checked its lock', ['slept', 'slept again', 'called', 'returned']],
  ])('stops the process at step %i, where it %s', async (step, text, before) => {
    for (const kind of ['pauseClient', 'killClient'] as const) {
      await explore({ ...OPTIONS, seeds: 1, replay: [atStep(kind, step)] }, async (cluster) => {
        const done: string[] = [];
        const checker = await cluster.connect('checker');
        cluster.spawn('a', async (client) => {
          const lock = await client.mutex('m').acquire();
          await sleep(10).then(() => done.push('slept'));
          await savedSleep(10).then(() => done.push('slept again'));
          await cluster.track(async () => done.push('called')).then(() => done.push('returned'));
          if (!lock.signal.aborted) await client.kv.put('k', '', { timeout: Infinity });
        });
        await cluster.advance(1_000);
        expect([done, await checker.kv.get('k')]).toEqual([before, null]);
        expect(cluster.timeline.at(-2)).toContain(`a ${text} at test/testing/steps/step-faults.slow.test.ts:`);
        await cluster.advance(5_000);
        expect((await checker.kv.get('k')) !== null).toBe(kind === 'pauseClient');
      });
    }
  });

  it('keeps the order of calls that start together', async () => {
    await explore({ ...OPTIONS, seeds: 1, replay: [atStep('pauseClient', 1)] }, async (cluster) => {
      const calls: number[] = [];
      cluster.spawn('a', (_, { track }) => Promise.all([1, 2].map((call) => track(async () => calls.push(call)))));
      await cluster.advance(1_000);
      expect(calls).toEqual([]);
      await cluster.advance(5_000);
      expect(calls).toEqual([1, 2]);
    });
  });
});

describe('explore with faults at steps', () => {
  it.each([
    ['default options', {}, 5],
    ['a long TTL and a lock-delay', { ttl: 40_000, lockDelay: 30_000 }, 5],
    ['work of 8 s', {}, 8_000],
  ])('finds a check instead of a fence within three seeds: %s', async (_, options, workMs) => {
    const error = await failureOf({ ...OPTIONS, seeds: 3 }, unfenced(options, workMs));
    const lines = readFileSync(import.meta.filename, 'utf8').split('\n');
    const line = lines.findIndex((text) => text.endsWith('// the unfenced write')) + 1;
    expect(error.message).toMatch(
      new RegExp(`lost update[^]*make the call at \\S*step-faults.slow.test.ts:${line}\\b`),
    );
    expect(error.faults).toMatchObject([{ kind: 'pauseClient' }]);
  });

  it('finds work that is marked as done before it is sent', { tags: 'expensive' }, async () => {
    const error = await failureOf({ ...OPTIONS, seeds: 10 }, async (cluster) => {
      let [isMarked, isSent] = [false, false];
      await underLock(cluster, async (_, { track }) => {
        if (await track(async () => isMarked)) return;
        await track(async () => (isMarked = true));
        await track(async () => (isSent = true));
      });
      assert.equal(isSent, isMarked);
    });
    expect(error.faults).toMatchObject([{ kind: 'killClient', step: expect.any(Number) }]);
  });

  it.each([true, false])('prints options that repeat the failure on their own, with shrink: %s', async (shrink) => {
    const error = await failureOf({ ...OPTIONS, seeds: 20, shrink }, unfenced());
    const printed = runInThisContext(`({${error.message.slice(error.message.indexOf('  seeds: ['))}})`);
    expect((await failureOf({ ...OPTIONS, ...printed }, unfenced())).timeline).toEqual(error.timeline);
  });

  it('places none without stepFaults, or without eventFaults', async () => {
    const options = { ...OPTIONS, seeds: 10 };
    expect(await explore({ ...options, stepFaults: false }, unfenced())).not.toHaveProperty('faultPoints');
    await expect(explore({ ...options, eventFaults: false }, unfenced())).rejects.toMatchObject({ code: 'UNTESTED' });
  });

  it('counts a shared helper once per caller, and warns until the seeds have tried all points', async () => {
    const helper = () => sleep(5);
    const scenario = (cluster: TestCluster) =>
      underLock(cluster, async () => {
        await sleep(1);
        await helper();
        for (const _ of [1, 2, 3]) await helper();
        clearTimeout(setTimeout(() => undefined, 5));
      });
    await expect(explore({ ...OPTIONS, seeds: 1 }, scenario)).rejects.toThrow(
      /only 0 of 3 fault points.*step-faults.slow.test.ts:\d+/,
    );
    expect(await explore({ ...OPTIONS, seeds: 10 }, scenario)).toMatchObject({
      faultPoints: { reached: 3, tried: 3 },
      warnings: [],
    });
  });

  it('restores the methods of locks', async () => {
    const before = Object.getOwnPropertyDescriptors(Grant.prototype);
    await expect(explore({ ...OPTIONS, seeds: 1 }, unfenced())).rejects.toMatchObject({ code: 'UNTESTED' });
    expect(Object.getOwnPropertyDescriptors(Grant.prototype)).toEqual(before);
  });
});
