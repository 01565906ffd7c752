/** The application's loggers, errors, signals and timers cannot break the SDK. */
import { AsyncResource } from 'node:async_hooks';
import { setImmediate } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { describe, expect, it } from 'vitest';
import { CallContext } from '../../client/api/call-context.ts';
import { messageOf } from '../../client/core/quorate-error.ts';
import { put, QuorateError } from '../../client/index.ts';
import { errorOf, startCluster, startWithClients } from './fixture.ts';
import { noop, numberSchema } from './recipes/contract/row.ts';

const loggerOf = (log: (...args: unknown[]) => unknown) => ({ debug: log, info: log, warn: log, error: log });
const circular = <Value extends object>(value: Value): Value => Object.assign(value, { self: value });

describe('a logger that uses JSON.stringify', () => {
  it.each(['throws', 'rejects'])('and %s for a circular error gets the message, and stops no consumer', async (how) => {
    const cluster = await startCluster();
    const lines: string[] = [];
    const write = (...args: unknown[]) => lines.push(JSON.stringify(args));
    const logger = loggerOf(how === 'throws' ? write : async (...args) => write(...args));
    const queue = (await cluster.connect('a', { logger })).queue('q', { value: numberSchema });
    await Promise.all([queue.add(1), queue.add(2, { delay: 1_000 })]);
    void queue.process(({ value }) => value === 2 || Promise.reject(circular(new Error('status 500'))), {
      attempts: 1,
    });
    await cluster.advance(3_000);
    expect(await queue.stats()).toMatchObject({ ready: 0, delayed: 0, dead: 1 });
    expect(lines.join()).toMatch(/"sessionId":"\d+".*status 500/);
  });
});

it.each([
  [circular({ status: 500n }), '{"status":"500"}'],
  [Object.assign(Object.create(null), { a: 1 }), '{"a":1}'],
  [[{ path: 'a' }], '[{"path":"a"}]'],
  [new AggregateError([new Error('a'), new Error('b')]), 'a; b'],
  [new RangeError(), 'RangeError'],
  [Object.assign(new Error('a'), { message: 404 }), '404'],
  [{ toString: () => expect.unreachable() }, 'an unreadable object'],
  [undefined, 'undefined'],
])('the thrown value %# has a useful message', (thrown, message) => {
  expect(messageOf(thrown)).toBe(message);
});

it('a cron run that throws a plain object records its fields', async () => {
  const { cluster, client } = await startWithClients();
  await client.cron('c', { rule: '* * * * * *', timezone: 'UTC' }, () => Promise.reject(circular({ status: 500 })));
  await cluster.advance(2_500);
  expect(await client.schedules.history('c')).toContainEqual(expect.objectContaining({ error: '{"status":500}' }));
});

it('locks.request rejects with the reason of its signal, even if that is a timeout of the SDK', async () => {
  const { cluster, client } = await startWithClients();
  const signal = AbortSignal.abort(new QuorateError('DEADLINE_EXCEEDED'));
  expect(await errorOf(cluster, client.locks.request('a', { signal, timeout: 500 }, noop))).toBe(signal.reason);
});

it('a timer from a finished callback does not keep its lock in memory', async () => {
  const context = new CallContext<object>();
  const [lock, timer] = await context.run(
    {},
    () => [new WeakRef(context.active[0] as object), new AsyncResource('t')] as const,
  );
  await setImmediate();
  setFlagsFromString('--expose-gc');
  runInNewContext('gc')();
  expect([lock.deref(), timer.runInAsyncScope(() => context.active)]).toEqual([undefined, []]);
});

it.each([true, false])('a frozen process warns of its lost lease only if that held a lock (%s)', async (isHeld) => {
  const cluster = await startCluster();
  const warnings: string[] = [];
  const client = await cluster.connect('a', { logger: { ...loggerOf(noop), warn: (text) => warnings.push(text) } });
  const lock = await client.mutex('m').acquire();
  if (!isHeld) await lock.release();
  cluster.pause('a');
  await cluster.advance(15_000);
  cluster.resume('a');
  await cluster.advance(100);
  expect(warnings.some((text) => text.startsWith('lease '))).toBe(isHeld);
});

it('a lease does not prove a lock that may have fenced a transaction', async () => {
  const { cluster, client, other } = await startWithClients();
  const second = await client.mutex('second').acquire();
  const running = client.mutex('m').run(async (lock) => {
    await other.locks.request('m', { steal: true }, noop);
    await expect(client.txn().require(lock).require(second).then(put('k', '')).commit()).rejects.toThrow('FENCED');
    cluster.isolate(client);
  });
  expect(await errorOf(cluster, running)).toMatchObject({ code: 'GRANT_LOST' });
});
