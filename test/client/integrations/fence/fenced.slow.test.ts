/** Tests the order of operations in `fenced` and `fencedRedis`, with fake connections that record their calls. */
import { createPool } from 'mysql2';
import { Client } from 'pg';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import {
  type Claim,
  createFences,
  fenced,
  fencedRedis,
  type RedisCommand,
} from '../../../../client/integrations/fence/index.ts';
import { QuorateError } from '../../../../client/index.ts';

/** Records every call and injects the configured failures. */
class Trace {
  readonly events: string[] = [];
  readonly #fails: string | undefined;
  readonly #failure: Error;

  constructor(fails?: string, failure: Error = new Error(`${fails} failed`)) {
    this.#fails = fails;
    this.#failure = failure;
  }

  note(event: string): void {
    this.events.push(event);
    if (event === this.#fails) throw this.#failure;
  }

  claim(token = 5, name = 'n'): Claim {
    return { name, grant: { token, assertHeld: () => this.note('assertHeld') } };
  }
}

class PgFake {
  readonly trace: Trace;

  constructor(trace: Trace) {
    this.trace = trace;
  }

  async connect(): Promise<this> {
    this.trace.note('connect');
    return this;
  }

  async query(text: string): Promise<{ rows: readonly unknown[]; command: string }> {
    const words = text.split(';').map((statement) => statement.trim().split(/\s/)[0] ?? '');
    for (const word of words) this.trace.note(word);
    return { rows: [{}], command: words.at(-1) ?? '' };
  }

  on(): void {}
  removeListener(): void {}

  release(destroy = false): void {
    this.trace.note(destroy ? 'destroy' : 'release');
  }
}

class MysqlFake {
  readonly trace: Trace;

  constructor(trace: Trace) {
    this.trace = trace;
  }

  async getConnection(): Promise<this> {
    this.trace.note('connect');
    return this;
  }

  async query({ sql }: { sql: string }): Promise<[unknown, unknown]> {
    this.trace.note(sql.split(' ').slice(0, 1).join(' '));
    return [{ affectedRows: 1 }, []];
  }

  release(): void {
    this.trace.note('release');
  }

  destroy(): void {
    this.trace.note('destroy');
  }
}

const nothing = async (): Promise<void> => undefined;
const body = (trace: Trace) => async (): Promise<string> => {
  trace.note('body');
  return 'result';
};

describe("fenced() (a SQL transaction guarded by a lock's fencing token)", () => {
  it('checks the lock before connecting and before COMMIT, and writes the token before any data (PostgreSQL)', async () => {
    const trace = new Trace();
    expect(await fenced(new PgFake(trace), trace.claim(), body(trace))).toBe('result');
    const before = ['assertHeld', 'connect', 'assertHeld', 'BEGIN', 'SAVEPOINT', 'SELECT', 'INSERT', 'SELECT'];
    expect(trace.events).toEqual([...before, 'body', 'assertHeld', 'RELEASE', 'SELECT', 'COMMIT', 'release']);
  });

  it.each(['42883', '42501', '0A000'])(
    'claims without eviction if the advisory locks fail with %s, and tries them once per pool',
    async (code) => {
      const trace = new Trace('SELECT', Object.assign(new Error('no advisory locks'), { code }));
      const pool = new PgFake(trace);
      const plain = ['BEGIN', 'SAVEPOINT', 'INSERT', 'body', 'assertHeld', 'RELEASE', 'COMMIT', 'release'];
      await fenced(pool, trace.claim(), body(trace));
      expect(trace.events.splice(0).slice(5)).toEqual(['SELECT', 'ROLLBACK', ...plain]);
      await fenced(pool, trace.claim(), body(trace));
      expect(trace.events.slice(3)).toEqual(plain);
      await expect(fenced(pool, trace.claim(), body(trace), { evictStale: true })).rejects.toMatchObject({ code });
    },
  );

  it('verifies before COMMIT that the lock is held and the MySQL transaction is still open', async () => {
    const trace = new Trace();
    expect(await fenced(new MysqlFake(trace), trace.claim(), body(trace))).toBe('result');
    const before = ['assertHeld', 'connect', 'assertHeld', 'SET', 'START', 'INSERT', 'UPDATE', 'SAVEPOINT'];
    expect(trace.events).toEqual([...before, 'body', 'RELEASE', 'assertHeld', 'COMMIT', 'SET', 'release']);
  });

  it.each([
    { fails: 'BEGIN', rest: ['ROLLBACK', 'release'] },
    { fails: 'INSERT', rest: ['ROLLBACK', 'SELECT', 'ROLLBACK', 'release'] },
    { fails: 'body', rest: ['ROLLBACK', 'SELECT', 'ROLLBACK', 'release'] },
    { fails: 'connect', rest: [] },
  ])('rethrows an error from the step $fails, and never commits', async ({ fails, rest }) => {
    const trace = new Trace(fails);
    await expect(fenced(new PgFake(trace), trace.claim(), body(trace))).rejects.toThrow(`${fails} failed`);
    expect(trace.events.slice(trace.events.indexOf(fails) + 1)).toEqual(rest);
  });

  it('retries the token write after a serialization failure, a limited number of times', async () => {
    const trace = new Trace();
    const pool = new PgFake(trace);
    const conflict = Object.assign(new Error('could not serialize access'), { code: '40001' });
    const query = pool.query.bind(pool);
    let conflicts = 2;
    pool.query = async (text) => {
      const answer = await query(text);
      if (trace.events.at(-1) === 'INSERT' && conflicts-- > 0) throw conflict;
      return answer;
    };
    expect(await fenced(pool, trace.claim(), body(trace))).toBe('result');
    const attempt = ['assertHeld', 'BEGIN', 'SAVEPOINT', 'SELECT', 'INSERT', 'ROLLBACK', 'SELECT', 'ROLLBACK'];
    expect(trace.events.slice(2, 19)).toEqual([...attempt, ...attempt, 'assertHeld']);
    conflicts = Infinity;
    await expect(fenced(pool, trace.claim(), body(trace))).rejects.toBe(conflict);
    expect(trace.events.slice(-2)).toEqual(['ROLLBACK', 'release']);
  });

  it('sends nothing if the lock is already lost', async () => {
    const trace = new Trace('assertHeld', new QuorateError('GRANT_LOST'));
    await expect(fenced(new PgFake(trace), trace.claim(), body(trace))).rejects.toThrow('GRANT_LOST');
    expect(trace.events).toEqual(['assertHeld']);
  });

  it('returns the connection to the pool without writing if the lock is lost before BEGIN (MySQL)', async () => {
    const trace = new Trace();
    let requested = 0;
    const assertHeld = (): void => {
      requested += 1;
      if (requested === 2) throw new QuorateError('GRANT_LOST');
    };
    const late = fenced(new MysqlFake(trace), { name: 'n', grant: { token: 5, assertHeld } }, body(trace));
    await expect(late).rejects.toThrow('GRANT_LOST');
    expect(trace.events).toEqual(['connect', 'ROLLBACK', 'release']);
  });

  it.each([true, false])(
    'never lets a stream begin on a closed MySQL connection (read before the loss: %s)',
    async (isRead) => {
      const [trace, loss] = [new Trace(), new AbortController()];
      const pool = Object.assign(new MysqlFake(trace), { execute: nothing, connection: 'inner' });
      const grant = { token: 1, signal: loss.signal, assertHeld: () => loss.signal.throwIfAborted() };
      const result = fenced(pool, { name: 'n', grant }, async (tx) => {
        const early = isRead ? tx.connection : undefined;
        loss.abort(new QuorateError('GRANT_LOST'));
        await new Promise(setImmediate);
        trace.note(early ?? tx.connection);
      });
      await expect(result).rejects.toThrow('GRANT_LOST');
      expect(trace.events.filter((event) => /inner|destroy/.test(event))).toEqual([isRead ? 'inner' : 'destroy']);
    },
  );

  it('rejects a prepared statement that is executed after the callback has returned (MySQL)', async () => {
    const trace = new Trace();
    const connection = Object.assign(new MysqlFake(trace), {
      prepare: async () => ({ execute: async () => trace.note('execute'), close: () => trace.note('close') }),
    });
    let late = (): Promise<void> => Promise.resolve();
    await fenced({ getConnection: async () => connection }, trace.claim(), async (tx) => {
      const statement = await tx.prepare();
      await statement.execute();
      late = () => statement.execute();
    });
    await expect(late()).rejects.toMatchObject({ code: 'CLOSED' });
    expect(trace.events.filter((event) => event === 'execute')).toHaveLength(1);
  });

  it.each([
    { given: 'a client of pg', pool: new Client({ host: '127.0.0.1', port: 1 }) },
    { given: 'a pool of mysql2 with callbacks', pool: createPool({ host: '127.0.0.1', port: 1 }) },
    { given: 'a connection of mysql2/promise', pool: { connect: nothing, beginTransaction: nothing } },
  ])('rejects $given, which is not a supported pool', async ({ pool }) => {
    const trace = new Trace();
    const refusal = { code: 'INVALID_ARGUMENT', detail: 'a fence needs a pool of pg or of mysql2/promise' };
    await expect(fenced(pool as never, trace.claim(), body(trace))).rejects.toMatchObject(refusal);
    await expect(createFences(pool as never)).rejects.toMatchObject(refusal);
    expect(trace.events).toEqual([]);
  });

  it.each([{ transaction: nothing }, nothing, { connect: nothing, entityMetadatas: [] }])(
    'names the guide for the ORM %o',
    async (orm) => {
      await expect(fenced(orm as never, new Trace().claim(), nothing)).rejects.toThrow('docs/guides/orms.md');
    },
  );

  it('closes a connection that cannot roll back', async () => {
    const trace = new Trace('ROLLBACK');
    const failing = fenced(new PgFake(trace), trace.claim(), () => Promise.reject(new Error('of the body')));
    await expect(failing).rejects.toThrow('of the body');
    expect(trace.events.slice(-2)).toEqual(['ROLLBACK', 'destroy']);
  });

  const failure = (facts: object): Error => Object.assign(new Error('COMMIT failed'), facts);
  it.each([
    { name: 'a broken connection', error: failure({ code: 'ECONNRESET' }), code: 'OUTCOME_UNKNOWN' },
    { name: 'an error without SQLSTATE', error: failure({}), code: 'OUTCOME_UNKNOWN' },
    { name: 'a shutdown', error: failure({ code: '57P01' }), code: 'OUTCOME_UNKNOWN' },
    { name: 'statement_completion_unknown', error: failure({ code: '40003' }), code: 'OUTCOME_UNKNOWN' },
    { name: 'a conflict', error: failure({ code: '40001' }), code: 'ROLLED_BACK' },
    { name: 'a deferred constraint violation', error: failure({ code: '23505' }), code: 'ROLLED_BACK' },
    {
      name: 'a conflict in MySQL',
      error: failure({ code: 'ER_LOCK_DEADLOCK', sqlState: '40001' }),
      code: 'ROLLED_BACK',
    },
  ])('maps a COMMIT that fails with $name to the error $code, and ends the transaction', async ({ error, code }) => {
    const trace = new Trace('COMMIT', error);
    const outcome = code === 'ROLLED_BACK' ? 'notApplied' : 'unknown';
    const late = fenced(new PgFake(trace), trace.claim(), body(trace));
    await expect(late).rejects.toMatchObject({ code, outcome, retryable: false, cause: error });
    expect(trace.events.slice(-2)).toEqual(['ROLLBACK', code === 'ROLLED_BACK' ? 'release' : 'destroy']);
  });

  it.each([
    { what: 'no name', name: '', token: 1 },
    { what: 'a name of 256 bytes', name: 'ü'.repeat(128), token: 1 },
    { what: 'a lone surrogate', name: 'a\ud800', token: 1 },
    { what: 'NUL', name: 'a\0', token: 1 },
    { what: 'token 0', name: 'n', token: 0 },
    { what: 'a fractional token', name: 'n', token: 1.5 },
    { what: 'a token above MAX_SAFE_INTEGER', name: 'n', token: 2 ** 53 },
  ])('rejects an invalid resource name or token without a query: $what', async ({ name, token }) => {
    const trace = new Trace();
    const refused = fenced(new PgFake(trace), trace.claim(token, name), body(trace));
    await expect(refused).rejects.toMatchObject({ code: 'INVALID_ARGUMENT', outcome: 'notApplied' });
    await expect(fencedRedis(new RedisFake(trace, [1]), trace.claim(token, name), [])).rejects.toThrow(
      'INVALID_ARGUMENT',
    );
    expect(trace.events).toEqual([]);
  });

  it('accepts a resource name of the maximum length, 255 bytes', async () => {
    const trace = new Trace();
    expect(await fenced(new PgFake(trace), trace.claim(1, 'a'.repeat(255)), body(trace))).toBe('result');
  });
});

class RedisFake {
  readonly #trace: Trace;
  readonly #reply: readonly unknown[];

  constructor(trace: Trace, reply: readonly unknown[]) {
    this.#trace = trace;
    this.#reply = reply;
  }

  async sendCommand(args: (string | Buffer)[]): Promise<unknown> {
    this.#trace.note([args[0], ...args.slice(2)].join(' ').replace(/[\da-f-]{36}/, 'ID'));
    return this.#reply;
  }
}

describe('fencedRedis() (Redis commands guarded by a fencing token)', () => {
  it('checks the lock, then sends one EVAL that declares every key', async () => {
    const trace = new Trace();
    const commands = [['SET', 'k', 'v'] as const, ['DEL', 'l'] as const];
    expect(await fencedRedis(new RedisFake(trace, [1, 'OK', 1]), trace.claim(), commands)).toEqual(['OK', 1]);
    expect(trace.events).toEqual(['assertHeld', 'EVAL 4 fence:n k l fence:n:call:ID 5 fence:n 2 SET v 1 DEL']);
  });

  it.each([
    { replies: [0], code: 'FENCED' },
    { replies: ['0'], code: 'FENCED' },
  ])('rejects with FENCED if its Lua script reports a stale token by returning $replies', async ({ replies, code }) => {
    const trace = new Trace();
    await expect(fencedRedis(new RedisFake(trace, replies), trace.claim(), [])).rejects.toMatchObject({ code });
  });

  it('accepts a Lua script status that the driver returns as a string', async () => {
    const trace = new Trace();
    expect(await fencedRedis(new RedisFake(trace, ['1', '7']), trace.claim(), [['INCR', 'k']])).toEqual(['7']);
  });

  it('sends `eval` in lower case, which ioredis before 5.9 needs to find the keys', async () => {
    const received: string[] = [];
    const call = async (command: string): Promise<unknown> => {
      received.push(command);
      return [1];
    };
    await fencedRedis({ call }, new Trace().claim(), []);
    expect(received).toEqual(['eval']);
  });

  it('sends its script to the Redis Cluster node that stores the token, or to the Sentinel master', async () => {
    const received: unknown[] = [];
    const reply = async (...parameters: readonly unknown[]): Promise<unknown> => {
      received.push(parameters.slice(0, -2));
      return [1];
    };
    const cluster = {
      sendCommand: (key: string, isReadonly: boolean, args: unknown[], options?: undefined) =>
        reply(key, isReadonly, args, options),
    };
    const sentinel = {
      sendCommand: (isReadonly: boolean, args: unknown[], options?: undefined) => reply(isReadonly, args, options),
    };
    for (const redis of [cluster, sentinel]) await fencedRedis(redis, new Trace().claim(), []);
    expect(received).toEqual([['fence:n', false], [false]]);
  });

  it.each([
    { what: 'a command of 7,998 arguments', lengths: [7_998], detail: /at most 7997 .* this SADD has 7998/ },
    {
      what: 'more than 100,000 arguments in total',
      lengths: Array<number>(13).fill(7_997),
      detail: /at most 100000 .* these have/,
    },
  ])('rejects oversized input before sending it: $what', async ({ lengths, detail }) => {
    const redis = { call: (): never => expect.unreachable() };
    const commands = lengths.map((length): RedisCommand => ['SADD', 'k', ...Array<string>(length).fill('m')]);
    const refused = fencedRedis(redis, new Trace().claim(), commands);
    await expect(refused).rejects.toMatchObject({ code: 'INVALID_ARGUMENT', detail: expect.stringMatching(detail) });
  });

  it('accepts a number as an argument, and rejects undefined, null and objects before sending', async () => {
    const trace = new Trace();
    const set = (value: unknown): readonly RedisCommand[] => [['SET', 'k', value as string]];
    await fencedRedis(new RedisFake(trace, [1, 'OK']), trace.claim(), set(7));
    expect(trace.events).toEqual(['assertHeld', 'EVAL 3 fence:n k fence:n:call:ID 5 fence:n 2 SET 7']);
    for (const value of [undefined, null, {}]) {
      const refused = fencedRedis(new RedisFake(trace, [1]), trace.claim(), set(value));
      await expect(refused).rejects.toMatchObject({ code: 'INVALID_ARGUMENT', outcome: 'notApplied' });
    }
    expect(trace.events).toHaveLength(2);
  });

  it('rejects with OUTCOME_UNKNOWN if the reply arrives after the ID of the call has expired', async () => {
    const now = vi.spyOn(performance, 'now').mockReturnValue(0);
    onTestFinished(() => now.mockRestore());
    const slow = { sendCommand: async () => (now.mockReturnValue(300_000), [1, 1]) };
    await expect(fencedRedis(slow, new Trace().claim(), [['INCR', 'k']])).rejects.toThrow('may have run twice');
  });

  it('rejects with OUTCOME_UNKNOWN if the driver returns no reply', async () => {
    const silent = { sendCommand: async () => undefined };
    await expect(fencedRedis(silent, new Trace().claim(), [])).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' });
  });
});
