/** Tests a member and its clients on a TestClock, which skips hours instantly and makes runs deterministic. */
import { afterEach, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { type Client, connect } from '../../../client/index.ts';
import { startServer, TestClock } from '../../../server/index.ts';

const LONG_MS = 600_000;

it('startServer accepts a clock among the options of an in-memory member', async () => {
  const clock = new TestClock();
  const server = await startServer({ dataDir: ':memory:', clock });
  const client = await connect(server, { clock });
  onTestFinished(() => client.close().then(() => server.stop()));
  await client.kv.put('key', 'value', { ttl: 30_000 });
  await clock.advance(35_000);
  expect(await client.kv.get('key')).toBeNull();
  await expect(startServer({ dataDir: ':memory:', clock: {} as never })).rejects.toThrow('clock: has no method');
});

describe('a member and client on a virtual clock (TestClock)', () => {
  let clock: TestClock;
  let server: Awaited<ReturnType<typeof startServer>>;
  let client: Client;
  beforeEach(async () => {
    clock = new TestClock(new Date('2030-01-01T02:59:00Z'));
    server = await startServer({ dataDir: ':memory:' }, { clock });
    client = await connect(server, { clock });
  });
  afterEach(async () => {
    await client.close();
    await server.stop();
  });

  /** Connects a client whose clock never advances, like a frozen process. */
  const connectStuck = (): Promise<Client> => connect(server, { clock: new TestClock() });

  it('expire the lock of a frozen holder, and keep the lock of a live one', async () => {
    const stuck = await connectStuck();
    const lost = await stuck.mutex('m').acquire({ ttl: 10_000 });
    const next = client.mutex('m').acquire();
    await clock.advance(9_000);
    expect(await Promise.race([next, Promise.resolve('nobody')])).toBe('nobody');
    await clock.advance(3_000);
    const lock = await next;
    expect(lock.token).toBeGreaterThan(lost.token);
    await clock.advance(LONG_MS);
    expect(lock.state).toBe('held');
    lock.assertHeld();
    await lock.release();
    await stuck.close();
  });

  it('expire a leased key after the same virtual time in every run', { tags: 'expensive' }, async () => {
    const moments = [];
    for (const _ of [1, 2]) {
      const stuck = await connectStuck();
      const lease = await stuck.lease.grant({ ttl: 30_000 });
      await stuck.kv.put('k', 'v', { lease });
      const begunAt = clock.now();
      while ((await client.kv.get('k')) !== null) await clock.advance(10);
      moments.push(clock.now() - begunAt);
      await stuck.close();
    }
    expect(moments[0]).toBeGreaterThanOrEqual(30_000);
    expect(moments[0]).toBeLessThan(31_000);
    expect(moments[1]).toBe(moments[0]);
  });

  it('run a cron job when the clock reaches its time', async () => {
    const runs: string[] = [];
    await client.cron('nightly', { rule: '0 3 * * *', timezone: 'UTC' }, async ({ scheduledAt }) => {
      runs.push(scheduledAt.toISOString());
    });
    await clock.advance(30_000);
    expect(runs).toEqual([]);
    await clock.advance(40_000);
    expect(runs).toEqual(['2030-01-01T03:00:00.000Z']);
  });

  it.each(['after', 'while'])('need no clock advance to close the client %s the member stops', async (order) => {
    await client.mutex('m').acquire();
    const stopped = server.stop();
    if (order === 'after') await stopped;
    await client.close();
    expect(clock.now()).toBe(0);
  });

  it('need no clock advance to shut down while a lock request is waiting', async () => {
    await client.mutex('m').acquire();
    const waiting = client
      .mutex('m')
      .acquire()
      .catch((error: unknown) => error);
    await client.kv.get('k');
    await server.stop();
    await client.close();
    expect(clock.now()).toBe(0);
    // Advance past the pending retry.
    await clock.advance(10_000);
    expect(await waiting).toMatchObject({ code: 'CLOSED' });
  });

  it('time out a call only when the clock passes its deadline', async () => {
    const held = await client.mutex('m').acquire();
    const late = client
      .mutex('m')
      .acquire({ timeout: LONG_MS })
      .catch((error: unknown) => error);
    await clock.advance(LONG_MS - 1_000);
    expect(await Promise.race([late, Promise.resolve('waits')])).toBe('waits');
    await clock.advance(2_000);
    expect(await late).toMatchObject({ code: 'DEADLINE_EXCEEDED' });
    await held.release();
  });
});
