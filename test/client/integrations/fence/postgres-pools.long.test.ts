/** Tests that `fenced` leaves pools, their wrappers and cursors intact when a transaction fails. */
import { type Pool, type PoolClient, type PoolConfig, Query } from 'pg';
import { afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { QuorateError } from '../../../../client/index.ts';
import { createFences, fenced, type PgConnection } from '../../../../client/integrations/fence/index.ts';
import { allowWarnings } from '../../../harness/warnings.ts';
import { requireDatabase, useDatabase } from './databases.ts';
import { startHolder } from './lost-holder.ts';
import { createRegisters, openPool } from './postgres-register.ts';
import { unheld } from './two-holders.ts';

allowWarnings(/already executing a query/);

const LOST = { code: 'GRANT_LOST' };

const withoutEnd = (inner: PoolClient): PgConnection => ({
  query: (text, values) => inner.query(text, values),
  on: (event, listener) => inner.on(event, listener),
  removeListener: (event, listener) => inner.removeListener(event, listener),
  release: (_destroy) => inner.release(),
});
const WRAPPERS = {
  'a plain pool': (inner: PoolClient): PgConnection => inner,
  'a wrapper that cannot destroy': (inner: PoolClient) => ({ ...withoutEnd(inner), end: () => inner.end() }),
  'a wrapper that can neither destroy nor end': withoutEnd,
};

describe.skipIf(!requireDatabase('postgres'))('fenced', () => {
  const port = useDatabase('postgres');
  const pools: Pool[] = [];
  let name = '';
  const open = (config: PoolConfig = {}): Pool => {
    const pool = openPool(port(), { max: 1, ...config });
    pools.push(pool);
    return pool;
  };
  const written = async () => (await open().query('SELECT FROM registers WHERE name = $1', [name])).rowCount;
  const losable = () => {
    const loss = new AbortController();
    const grant = { token: 1, signal: loss.signal, assertHeld: () => loss.signal.throwIfAborted() };
    return { claim: { name, grant }, lose: () => loss.abort(new QuorateError('GRANT_LOST')) };
  };

  beforeAll(() => Promise.all([createFences(open()), createRegisters(open())]));
  beforeEach(() => void (name = crypto.randomUUID()));
  afterEach(() => Promise.all(pools.splice(0).map((pool) => pool.end())));

  describe.each(Object.entries(WRAPPERS))('on %s', (kind, wrap) => {
    const wrapped = (pool: Pool) => ({
      totalCount: kind === 'a plain pool' ? 1 : undefined,
      async connect() {
        const inner = await pool.connect();
        return Object.assign(wrap(inner), {
          insert: () => inner.query('INSERT INTO registers VALUES ($1, 1)', [name]),
        });
      },
    });

    it('frees the fence at the loss, and commits no later write that bypasses tx.query', async () => {
      const { claim, lose } = losable();
      const result = fenced(wrapped(open()), claim, async (tx) => {
        lose();
        expect(await startHolder(open(), name, 2).finish()).toBe('committed');
        await tx.insert();
      });
      await expect(result).rejects.toMatchObject(LOST);
      expect(await written()).toBe(0);
    });

    it.each([
      ['a timeout of the ROLLBACK', 'SELECT pg_advisory_xact_lock(7)', false],
      ['a timeout of the COMMIT', 'SELECT pg_advisory_xact_lock(7)', true],
      ['a swallowed error', 'SELECT 1 / 0', true],
    ])('returns no open transaction after %s', async (_case, statement, swallows) => {
      const [pool, blocker] = [wrapped(open({ query_timeout: 4_000 })), open()];
      await blocker.query('SELECT pg_advisory_lock(7)');
      const failing = fenced(pool, { name, grant: unheld(1) }, async (tx) => {
        await tx.insert();
        await tx.query(statement).catch((error: unknown) => swallows || Promise.reject(error));
      });
      await expect(failing).rejects.toThrow(/timeout|ROLLED_BACK/);
      await blocker.query('SELECT pg_advisory_unlock(7)');
      expect(await startHolder(pool, name, 1).finish()).toBe('committed');
      expect(await written()).toBe(0);
    });
  });

  it("keeps a wrapper's only connection usable after a loss and after a refused COMMIT", async () => {
    const only = await open().connect();
    only.release();
    const pool = { connect: async () => Object.assign(only, { release: () => undefined }) };
    const { claim, lose } = losable();
    await expect(fenced(pool, claim, () => (lose(), startHolder(open(), name, 1).finish()))).rejects.toMatchObject(
      LOST,
    );
    const twice = 'CREATE TABLE t (id int UNIQUE INITIALLY DEFERRED); INSERT INTO t VALUES (1), (1)';
    const refused = fenced(pool, { name, grant: unheld(1) }, (tx) => tx.query(twice));
    await expect(refused).rejects.toMatchObject({ code: 'ROLLED_BACK' });
    expect(await startHolder(pool, name, 1).finish()).toBe('committed');
  });

  it.each([
    { kind: 'late, without evictStale', config: {}, options: { evictStale: false } },
    { kind: 'late', config: {}, options: {} },
    { kind: 'dropped by query_timeout', config: { query_timeout: 3_000 }, options: {} },
  ])("keeps a wrapper's only connection usable if the ROLLBACK is $kind", async ({ config, options }) => {
    const only = await open(config).connect();
    only.release();
    const pool = { connect: async () => Object.assign(only, { release: () => undefined }) };
    const body = async (tx: PoolClient): Promise<void> => {
      await tx.query('INSERT INTO registers VALUES ($1, 1)', [name]);
      await Promise.all([tx.query('SELECT pg_sleep(600)'), Promise.reject(new Error('HTTP 502'))]);
    };
    await expect(fenced(pool, { name, grant: unheld(1) }, body, options)).rejects.toThrow('HTTP 502');
    expect(await startHolder(pool, name, 1).finish()).toBe('committed');
    expect(await written()).toBe(0);
  });

  it("closes a wrapper's connection on which the callback has left a cursor open", async () => {
    const inner = open();
    const pool = {
      async connect() {
        const connection = await inner.connect();
        const release = connection.release.bind(connection);
        return Object.assign(connection, { release: () => release() });
      },
    };
    const failing = fenced(pool, { name, grant: unheld(1) }, async (tx) => {
      tx.query({ submit: () => undefined, handleError: () => undefined });
      throw new Error('HTTP 502');
    });
    await expect(failing).rejects.toThrow('HTTP 502');
    expect(await startHolder(pool, name, 2).finish()).toBe('committed');
  });

  it('cancels the blocked claim of a lost lock, so that the pool can end', async () => {
    const old = startHolder(open(), name, 1, { evictStale: false });
    await old.entered;
    const admin = open();
    const pool = openPool(port(), { max: 1, application_name: name });
    const waiting = "SELECT FROM pg_stat_activity WHERE application_name = $1 AND wait_event_type = 'Lock'";
    const blocked = startHolder(pool, name, 2);
    await expect.poll(async () => (await admin.query(waiting, [name])).rowCount, { timeout: 30_000 }).toBe(1);
    blocked.lose();
    expect(await blocked.finish()).toMatchObject(LOST);
    await pool.end();
    expect((await admin.query(waiting, [name])).rowCount).toBe(0);
    expect(await old.finish()).toBe('committed');
  });

  it('names the mark in FENCED', async () => {
    await startHolder(open(), name, 9_000_000_000_000_000).finish();
    expect(String(await startHolder(open(), name, 2).finish())).toContain('a higher token, 9000000000000000.');
  });

  it.each(['callback', 'cursor'])('lets a statement with a %s end before it closes the connection', async (kind) => {
    const { claim, lose } = losable();
    const text = 'SELECT pg_sleep(0.01) FROM generate_series(1, 20)';
    const pool = open();
    const result = fenced(pool, claim, async (tx) => {
      await new Promise((resolve, reject) => {
        if (kind === 'callback') tx.query(text, (error) => (error ? reject(error) : resolve(undefined)));
        else
          tx.query(new Query({ text, rows: 2 } as never))
            .on('end', resolve)
            .on('error', reject);
        lose();
      });
      await expect.poll(() => pool.totalCount).toBe(0);
    });
    await expect(result).rejects.toMatchObject(LOST);
  });

  it.each(['loss', 'query_timeout'])('leaves no session behind when a %s ends a blocked claim', async (cause) => {
    const old = startHolder(open(), name, 1, { evictStale: false });
    await old.entered;
    const admin = open();
    const pool = open({ application_name: name, ...(cause !== 'loss' && { query_timeout: 4_000 }) });
    const sessions = async (filter = 'true') =>
      (await admin.query(`SELECT FROM pg_stat_activity WHERE application_name = $1 AND ${filter}`, [name])).rowCount;
    const blocked = startHolder(pool, name, 2, { evictStale: false });
    if (cause === 'loss') {
      await expect.poll(() => sessions("wait_event_type = 'Lock'")).toBe(1);
      blocked.lose();
    }
    expect(String(await blocked.finish())).toMatch(cause === 'loss' ? 'GRANT_LOST' : 'timeout');
    const counts = [pool.totalCount, await sessions()];
    await old.finish();
    expect(counts).toEqual([1, 1]);
    const shown = await fenced(pool, { name, grant: unheld(1) }, (tx) => tx.query('SHOW lock_timeout'));
    expect(shown.rows).toEqual([{ lock_timeout: '0' }]);
  });

  it('reports a refused statement to its callback', async () => {
    const send = (tx: PoolClient, text: string) =>
      Promise.all([
        new Promise((callback) => tx.query(text, callback)),
        new Promise((callback) => void tx.query({ text, callback } as never)),
      ]);
    const { ended } = await fenced(open(), { name, grant: unheld(1) }, async (tx) => {
      expect(await send(tx, 'COMMIT')).toMatchObject([{ code: 'INVALID_ARGUMENT' }, { code: 'INVALID_ARGUMENT' }]);
      return { ended: tx };
    });
    expect(await send(ended, 'SELECT 1')).toMatchObject([{ code: 'CLOSED' }, { code: 'CLOSED' }]);
  });
});
