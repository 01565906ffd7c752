/** Tests deploys, failing calls, and faults that coincide with a start or a takeover. */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import type { Client } from '../../../client/index.ts';
import { deploy, explore, type TestCluster, trackCalls } from '../../../testing/index.ts';
import { never, startCluster } from '../../client/fixture.ts';
import { failureOf, finish, OPTIONS } from '../instance-fixture.ts';

const textsOf = (cluster: TestCluster) => cluster.timeline.slice(1).map((line) => line.slice(12));
const ignore = () => undefined;

describe('a deploy', () => {
  it('runs the shutdown of the instance, and starts the successor when the client is closed', async () => {
    const cluster = await startCluster(OPTIONS);
    const listeners = process.listenerCount('SIGTERM');
    cluster.spawn('a', async (client) => {
      const removed = () => assert.fail('a removed listener ran');
      process.on('SIGTERM', removed).off('SIGTERM', removed);
      process.once('SIGTERM', () => void sleep(2_000).then(() => client.close()));
      cluster.note(`started at ${Math.floor(cluster.now / 1_000)}`);
    });
    await cluster.advance(1_000);
    deploy(cluster, 'a');
    await cluster.advance(20_000);
    expect(textsOf(cluster)).toEqual([
      'started at 0',
      'a receives SIGTERM',
      'a new process of a starts',
      'started at 3',
    ]);
    await cluster.close();
    expect(process.listenerCount('SIGTERM')).toBe(listeners);
  });

  it('lets the successor run first with overlap, and kills the old process after the grace period', async () => {
    const cluster = await startCluster({ ...OPTIONS, gracePeriod: 3_000 });
    const ticks: number[] = [];
    cluster.spawn('a', async () => {
      process.on('SIGTERM', ignore);
      for (const own = ticks.push(0) - 1; ; ticks[own] = (ticks[own] ?? 0) + 1) await sleep(1_000);
    });
    await cluster.advance(1_500);
    deploy(cluster, 'a', { overlap: 2_000 });
    await cluster.advance(10_500);
    expect(ticks).toEqual([6, 10]);
    expect(textsOf(cluster).at(-1)).toBe('a is killed after the grace period of 3000 ms');
  });

  it('is not needed for process.exit, after which an instance restarts', async () => {
    const cluster = await startCluster(OPTIONS);
    cluster.spawn('a', () => sleep(5_000).then(() => [process.exit(1), cluster.note('continued')]));
    await cluster.advance(8_000);
    expect(textsOf(cluster)).toEqual(['a exits', 'a restarts']);
  });

  it('is refused for bad input', async () => {
    const cluster = await startCluster(OPTIONS);
    await cluster.connect('client');
    await finish(cluster, 'a', ignore);
    expect(() => deploy(cluster, 'client')).toThrow('only instances from spawn');
    expect(() => deploy(cluster, 'a', { overlap: -1 })).toThrow('overlap must be from 0');
    await expect(startCluster({ gracePeriod: -1 })).rejects.toThrow('gracePeriod must be from 0');
    await expect(explore({ seeds: 1, deploys: true }, ignore)).rejects.toThrow('deploys needs virtualGlobals');
  });
});

describe('explore with deploys', () => {
  const register = (isFixed: boolean) => async (cluster: TestCluster) => {
    const directory = new Map<string, unknown>();
    cluster.spawn('a', async (client) => {
      directory.set('a', client);
      process.once('SIGTERM', () => {
        if (!isFixed || directory.get('a') === client) directory.delete('a');
        void client.close();
      });
      for (;;) await sleep(500);
    });
    await cluster.advance(5_000);
    await cluster.recover();
    assert(directory.has('a'), 'not registered');
  };

  it('finds a shutdown that removes the entry of its successor, and repeats it with replay', {
    tags: 'expensive',
  }, async () => {
    const options = { ...OPTIONS, seeds: 20, deploys: true };
    const { faults, seed } = await failureOf(options, register(false));
    expect(faults).toMatchObject([{ kind: 'killClient', deploy: 'startFirst' }]);
    expect((await failureOf({ ...OPTIONS, seeds: [seed], replay: faults }, register(false))).message).toContain(
      'not registered',
    );
    const report = await explore(options, register(true));
    expect([report.warnings, Number(report.deploys) > 0]).toEqual([[], true]);
  });

  it('has none by default', async () => {
    expect(await explore({ ...OPTIONS, seeds: 8 }, register(false))).not.toHaveProperty('deploys');
  });

  it('warns if a requested kind of fault cannot hit', async () => {
    const options = { ...OPTIONS, seeds: 3, deploys: true, callFailures: true };
    const { warnings } = await explore(options, (cluster) => finish(cluster, 'a', () => sleep(100)));
    expect(warnings.join()).toMatch(/listener for SIGTERM.*no call failed/);
  });
});

describe('a call that fails', () => {
  type Add = (db: ReturnType<typeof counter>, cluster: TestCluster) => PromiseLike<unknown>;
  const counter = () => ({
    count: 0,
    async add() {
      this.count += 1;
    },
    addWithCallback(callback: (error: Error | null, result?: unknown) => void) {
      void this.add().then(() => callback(null));
    },
  });
  const forms: Record<string, Add> = {
    promise: (db) => db.add(),
    callback: (db) =>
      new Promise((resolve, reject) =>
        db.addWithCallback((error, result) => (error ? reject(error) : resolve(result))),
      ),
    track: (db, cluster) => cluster.track(async () => (db.count += 1)),
  };

  it.each(Object.keys(forms))('has taken effect only if the fault is at its result: %s', async (form) => {
    for (const step of [1, 2]) {
      const replay = [{ kind: 'dropReply', targets: ['a'], duration: 0, at: 0, step }] as const;
      await explore({ ...OPTIONS, seeds: 1, replay }, async (cluster) => {
        const db = trackCalls(cluster, counter());
        const code = await finish(cluster, 'a', () => forms[form]?.(db, cluster).then(ignore, (error) => error.code));
        expect([code, db.count]).toEqual(['ECONNRESET', step - 1]);
      });
    }
  });

  it('closes its pooled connection once', async () => {
    const replay = [{ kind: 'dropReply', targets: ['a'], duration: 0, at: 0, step: 3 }] as const;
    await explore({ ...OPTIONS, seeds: 1, replay }, async (cluster) => {
      const released: unknown[] = [];
      const connection = { query: async () => undefined, release: (isBroken?: true) => released.push(isBroken) };
      const pool = trackCalls(cluster, { connect: async () => connection });
      await finish(cluster, 'a', async () => {
        const taken = await pool.connect();
        await taken.query().catch(ignore);
        taken.release();
      });
      expect(released).toEqual([true]);
    });
  });

  it('exposes a blind retry only with callFailures', async () => {
    const scenario = async (cluster: TestCluster) => {
      const db = trackCalls(cluster, counter());
      await finish(cluster, 'a', () => db.add().catch(() => db.add()));
      assert.equal(db.count, 1);
    };
    const options = { ...OPTIONS, seeds: 10, faults: ['pauseClient'] } as const;
    await explore(options, scenario);
    expect((await failureOf({ ...options, callFailures: true }, scenario)).faults).toMatchObject([
      { kind: 'dropReply', step: 2 },
    ]);
  });
});

describe('explore with coincidences', () => {
  const PATIENT = { timeout: Infinity };

  it("finds a write between an instance's first read and its subscription", { tags: 'expensive' }, async () => {
    const scenario = (isFixed: boolean) => async (cluster: TestCluster) => {
      let cached: string | undefined;
      cluster.spawn('reader', async (client) => {
        if (!isFixed) cached = (await client.kv.get('flag', PATIENT))?.text();
        for await (const batch of client.watch('flag', { initial: isFixed }))
          if (batch.kind === 'initial' ? batch.entries.length > 0 : batch.kind === 'events') cached = 'on';
      });
      const written = finish(cluster, 'writer', async (client) => {
        await sleep(20_000);
        await client.kv.put('flag', 'on', PATIENT);
      });
      await written;
      await cluster.recover();
      await cluster.advance(5_000);
      assert.equal(cached, 'on');
    };
    expect((await failureOf({ ...OPTIONS, seeds: 20, faults: ['pauseClient'] }, scenario(false))).faults).toMatchObject(
      [{ targets: ['reader'], at: { event: 'reply', count: 1 } }],
    );
    await explore({ ...OPTIONS, seeds: 20, faults: ['pauseClient'] }, scenario(true));
  });

  it('finds a restart just before a takeover', async () => {
    const error = await failureOf({ ...OPTIONS, seeds: 20, shrink: false }, async (cluster) => {
      let leader = '';
      const main = (name: string) => (client: Client) =>
        client
          .election('e')
          .lead(async (term) => {
            // The instance needs five seconds to warm up, which only the first leader has no need of.
            if (leader !== '' && leader !== name && performance.now() < 5_000) cluster.fail(new Error('cold start'));
            leader = name;
            while (!term.signal.aborted) await sleep(500);
            return never();
          })
          .catch(ignore);
      for (const name of ['a', 'b']) cluster.spawn(name, main(name));
      await cluster.advance(20_000);
    });
    expect(error.message).toContain('cold start');
  });
});
