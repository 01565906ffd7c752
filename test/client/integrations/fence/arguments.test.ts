import { describe, expect, it } from 'vitest';
import * as fence from '../../../../client/integrations/fence/index.ts';

const grant = { token: 1, assertHeld: () => undefined };
const claim = { name: 'n', grant };
const pool = { connect: (): never => expect.unreachable() };
const redis = { call: async () => [0] };
const body = async (): Promise<void> => undefined;
const WRONG = [
  undefined,
  null,
  7,
  'postgres://app:secret@db',
  {},
  Promise.resolve(),
  grant,
  { name: 'n', token: 1 },
  ['GET', 'k'],
];

describe('quorate/fence', () => {
  it.each<[string, (wrong: never) => unknown]>([
    ['pool of createFences', (wrong) => fence.createFences(wrong)],
    ['pool of createFeedCursors', (wrong) => fence.createFeedCursors(wrong)],
    ['pool of fenced', (wrong) => fence.fenced(wrong, claim, body)],
    ['claim of fenced', (wrong) => fence.fenced(pool, wrong, body)],
    ['callback of fenced', (wrong) => fence.fenced(pool, claim, wrong)],
    ['pool of postgresSink', (wrong) => fence.postgresSink(wrong, body).load(claim as never)],
    ['callback of postgresSink', (wrong) => fence.postgresSink(pool, wrong).load(claim as never)],
    ['client of fencedRedis', (wrong) => fence.fencedRedis(wrong, claim, [])],
    ['claim of fencedRedis', (wrong) => fence.fencedRedis(redis, wrong, [])],
    ['command list of fencedRedis', (wrong) => fence.fencedRedis(redis, claim, wrong)],
    ['claim of fencingHeader', (wrong) => fence.fencingHeader(wrong)],
    ['header object of claimOf', (wrong) => fence.claimOf(wrong, 'n')],
    ['request of requestClaim', (wrong) => fence.requestClaim(wrong)],
    ['option of fenceRequests', (wrong) => fence.fenceRequests(wrong)],
  ])('rejects a wrong %s with INVALID_ARGUMENT', async (_what, call) => {
    for (const wrong of WRONG) {
      const result = Promise.resolve().then(() => call(wrong as never));
      await expect(result).rejects.toMatchObject({
        code: 'INVALID_ARGUMENT',
        detail: expect.not.stringContaining('secret'),
      });
    }
  });

  it('rejects evictStale for MySQL, or if it is no boolean', async () => {
    await expect(fence.fenced({ getConnection: pool.connect }, claim, body, { evictStale: true })).rejects.toThrow(
      'needs PostgreSQL',
    );
    await expect(fence.fenced(pool, claim, body, { evictStale: 'no' as never })).rejects.toThrow(
      'true or false, not "no"',
    );
  });

  it.each<[string, (options: never) => unknown]>([
    ['fenced', (options) => fence.fenced(pool, claim, body, options)],
    ['postgresSink', (options) => fence.postgresSink(pool, body, options)],
    ['fenceRequests', (options) => fence.fenceRequests(options)],
  ])('rejects a misspelled option and a lock as the options of %s', async (name, call) => {
    const callWith = async (options: object) => call(options as never);
    await expect(callWith({ evict: true })).rejects.toThrow(`${name} has no option "evict"`);
    await expect(callWith(grant)).rejects.toThrow('not a lock');
  });

  it('accepts a mock pool that creates each method when it is first read', async () => {
    const connection = { query: async () => ({ rows: [{}] }), on: body, removeListener: body, release: body };
    const methods: Record<string | symbol, unknown> = { connect: async () => connection };
    const mock = new Proxy(methods, { get: (_, name) => (methods[name] ??= body) }) as unknown as typeof pool;
    await fence.createFeedCursors(mock);
    await expect(fence.fenced(mock, claim, body)).resolves.toBeUndefined();
  });

  it('responds with 409 if the claim of fenceRequests is a stale quorate_claim', async () => {
    const stale = new Error('query failed', { cause: { code: 'QF001' } });
    const middleware = fence.fenceRequests({ name: 'n', claim: () => Promise.reject(stale) });
    const request = { headers: { 'fencing-token': 'n;1' } };
    const status = new Promise((writeHead, next) =>
      middleware(request as never, { writeHead, end: body } as never, next),
    );
    expect(await status).toBe(409);
  });

  it('mentions in FENCED that tokens can begin again', async () => {
    await expect(fence.fencedRedis(redis, claim, [])).rejects.toThrow(/began again.*quorate dev/);
  });
});
