/** Tests fencing against PostgreSQL. CI runs 30 seeds; QUORATE_FENCE_SEEDS=500 is the full run. */
import { once } from 'node:events';
import { setTimeout as delay } from 'node:timers/promises';
import type { Connection, Pool, PoolConfig, Submittable } from 'pg';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import {
  createFeedCursors,
  createFences,
  fenced,
  type FencedTransactionOptions,
  postgresSink,
} from '../../../../client/integrations/fence/index.ts';
import { connect, del, type FeedSink, put, QuorateError } from '../../../../client/index.ts';
import { startServer } from '../../../../server/index.ts';
import { applyBatch, CREATE_COPY, readCopy, readDeliveries } from '../../recipes/feed/postgres-copy.ts';
import { requireDatabase, useDatabase } from './databases.ts';
import { createRegisters, openPool, openRegister } from './postgres-register.ts';
import { testNoLostUpdates, testNoLostUpdatesInTransactions, unheld } from './two-holders.ts';

/** Opens a cursor as `pg-cursor` does. After the first row, the connection is blocked until the cursor closes. */
function openCursor(text: string, onRow: () => void): Submittable {
  const ignore = (): void => undefined;
  const cursor = {
    submit(connection: Connection) {
      connection.parse({ name: '', text, types: [] }, true);
      connection.bind({}, true);
      connection.execute({ rows: '1' }, true);
      connection.flush();
    },
    handleDataRow: onRow,
    handlePortalSuspended: ignore,
    handleError: ignore,
  };
  return cursor;
}

describe.skipIf(!requireDatabase('postgres'))('a PostgreSQL transaction guarded by a fencing token', () => {
  const port = useDatabase('postgres');
  const pools: Pool[] = [];
  const open = (config: PoolConfig = {}): Pool => {
    const opened = openPool(port(), config);
    pools.push(opened);
    return opened;
  };
  let pool: Pool;

  beforeAll(async () => {
    pool = open();
    await createRegisters(pool);
    await createFences(pool);
    await pool.query('CREATE TABLE twins (id int PRIMARY KEY DEFERRABLE INITIALLY DEFERRED)');
  });
  afterAll(() => Promise.all(pools.map((one) => one.end())));

  testNoLostUpdates(() => openRegister(pool));
  testNoLostUpdatesInTransactions(() => openRegister(pool));

  describe.each(['repeatable read', 'serializable'])('at isolation level %s', (level) => {
    let isolated: Pool;
    beforeAll(() => {
      isolated = open({ options: `-c default_transaction_isolation=${level.replace(' ', '\\ ')}` });
    });
    testNoLostUpdatesInTransactions(() => openRegister(isolated));

    it('serializes concurrent transactions without failures', async () => {
      const register = await openRegister(isolated);
      // As in a service, concurrent requests all claim with the same token.
      await Promise.all(Array.from({ length: 8 }, () => register.increment(1, () => delay(5))));
      expect(await register.readUnclaimed()).toBe(8);
    });
  });

  it.each(['read committed', 'repeatable read', 'serializable'] as const)(
    'applies the isolationLevel %s to one transaction, also after a retried claim',
    async (isolationLevel) => {
      const small = open({ max: 3, options: '-c default_transaction_isolation=read\\ uncommitted' });
      const level = (options?: FencedTransactionOptions): Promise<unknown> =>
        fenced(
          small,
          { name: 'level', grant: unheld(1) },
          async (tx) => (await tx.query('SHOW transaction_isolation')).rows[0].transaction_isolation,
          options,
        );
      const levels = await Promise.all(Array.from({ length: 12 }, () => level({ isolationLevel })));
      expect(new Set(levels)).toEqual(new Set([isolationLevel]));
      expect(await level()).toBe('read uncommitted');
    },
  );

  it('cannot change its isolationLevel in the callback', async () => {
    const late = fenced(pool, { name: 'level', grant: unheld(1) }, (tx) =>
      tx.query('SET TRANSACTION ISOLATION LEVEL SERIALIZABLE'),
    );
    await expect(late).rejects.toMatchObject({ code: '25001' });
  });

  it.each([
    [{ isolationLevel: 'serializable; SELECT 1' }, 'serializable; SELECT 1'],
    [{ isolationLevel: 4n }, 'not 4'],
    [{ isolation: 'serializable' }, 'has no option'],
    ['snapshot', 'must be an object, not a string'],
    [null, 'null'],
  ])('rejects %o as an isolationLevel option before it connects', async (options, named) => {
    const unused = open();
    const refused = fenced(unused, { name: 'level', grant: unheld(1) }, async () => undefined, options as never);
    await expect(refused).rejects.toMatchObject({ code: 'INVALID_ARGUMENT', detail: expect.stringContaining(named) });
    expect(unused.totalCount).toBe(0);
  });

  it('accepts an equal or higher token, and rejects a lower one without writing', async () => {
    const register = await openRegister(pool);
    await register.write(7, 1);
    await register.write(7, 2);
    await register.write(9, 3);
    const late = await register.write(8, 100).catch((error: unknown) => error);
    expect(late).toMatchObject({ code: 'FENCED', outcome: 'notApplied', retryable: false });
    expect(await register.readUnclaimed()).toBe(3);
  });

  it('rejects a lower token on a pool with a query_timeout', async () => {
    const register = await openRegister(open({ query_timeout: 60_000 }));
    await register.write(9, 1);
    await expect(register.write(8, 100)).rejects.toMatchObject({ code: 'FENCED' });
    expect(await register.readUnclaimed()).toBe(1);
  });

  it('blocks a newer lock holder until the older one commits, so the newer one reads the committed write', async () => {
    const register = await openRegister(pool);
    const claimed = Promise.withResolvers<void>();
    const older = register.increment(1, async () => {
      claimed.resolve();
      await expect.poll(async () => (await pool.query('SELECT FROM pg_locks WHERE NOT granted')).rowCount).toBe(1);
    });
    await claimed.promise;
    const seen = await register.claimAndRead(2);
    expect(seen).toBe(1);
    await older;
  });

  it('rolls back the writes and the stored token when the callback throws', async () => {
    const register = await openRegister(pool);
    const failing = fenced(pool, { name: register.name, grant: unheld(50) }, async (tx) => {
      await tx.query('UPDATE registers SET value = 50 WHERE name = $1', [register.name]);
      throw new Error('of the body');
    });
    await expect(failing).rejects.toThrow('of the body');
    await register.write(1, 1);
    expect(await register.readUnclaimed()).toBe(1);
  });

  it('sends no COMMIT after the lock is lost', async () => {
    const register = await openRegister(pool);
    let isHeld = true;
    const grant = {
      token: 5,
      assertHeld: () => {
        if (!isHeld) throw new QuorateError('GRANT_LOST');
      },
    };
    const late = fenced(pool, { name: register.name, grant }, async (tx) => {
      await tx.query('UPDATE registers SET value = 5 WHERE name = $1', [register.name]);
      isHeld = false;
    });
    await expect(late).rejects.toMatchObject({ code: 'GRANT_LOST', outcome: 'notApplied' });
    expect(await register.readUnclaimed()).toBe(0);
  });

  it('rejects with ROLLED_BACK if the callback ignores a failed statement', async () => {
    const register = await openRegister(pool);
    const { name } = register;
    const careless = fenced(pool, { name, grant: unheld(1) }, async (tx) => {
      await tx.query('UPDATE registers SET value = 1 WHERE name = $1', [name]);
      await tx.query('SELECT 1 / 0').catch(() => undefined);
    });
    await expect(careless).rejects.toMatchObject({ code: 'ROLLED_BACK', outcome: 'notApplied' });
    expect(await register.readUnclaimed()).toBe(0);
  });

  it('rejects COMMIT inside the callback', async () => {
    const register = await openRegister(pool);
    const { name } = register;
    const nested = fenced(pool, { name, grant: unheld(1) }, async (tx) => {
      await tx.query('SAVEPOINT mine');
      await tx.query('UPDATE registers SET value = 1 WHERE name = $1', [name]);
      await tx.query('ROLLBACK TO SAVEPOINT mine');
      await tx.query({ text: 'COMMIT' });
    });
    await expect(nested).rejects.toMatchObject({ code: 'INVALID_ARGUMENT', outcome: 'notApplied' });
    expect(await register.readUnclaimed()).toBe(0);
  });

  it('rejects with OUTCOME_UNKNOWN if the callback commits early with a COMMIT that follows a SQL comment', async () => {
    const register = await openRegister(pool);
    const { name } = register;
    const unseen = fenced(pool, { name, grant: unheld(1) }, async (tx) => {
      await tx.query('UPDATE registers SET value = 1 WHERE name = $1', [name]);
      await tx.query('/* hidden */ COMMIT; BEGIN');
      await tx.query('UPDATE registers SET value = 2 WHERE name = $1', [name]);
    });
    await expect(unseen).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN', retryable: false });
    expect(await register.readUnclaimed()).toBe(1);
  });

  it('rejects statements that are sent after the callback has ended', async () => {
    const register = await openRegister(pool);
    const failed = Promise.withResolvers<void>();
    let late: Promise<unknown> = Promise.resolve();
    const body = fenced(pool, { name: register.name, grant: unheld(1) }, (tx) => {
      late = failed.promise.then(() => tx.query('UPDATE registers SET value = 1'));
      return Promise.all([late, Promise.reject(new Error('of the other part'))]);
    });
    await expect(body).rejects.toThrow('of the other part');
    failed.resolve();
    await expect(late).rejects.toMatchObject({ code: 'CLOSED', outcome: 'notApplied' });
    expect(await register.readUnclaimed()).toBe(0);
  });

  it('rejects with ROLLED_BACK if a deferred constraint fails at COMMIT', async () => {
    const late = fenced(pool, { name: 'twins', grant: unheld(1) }, (tx) =>
      tx.query('INSERT INTO twins VALUES (1), (1)'),
    );
    await expect(late).rejects.toMatchObject({ code: 'ROLLED_BACK', cause: { code: '23505' } });
  });

  it('rejects with ROLLED_BACK if a deferred trigger fails at COMMIT', async () => {
    await pool.query(`
      CREATE TABLE bookings (amount int);
      CREATE FUNCTION balanced() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
        IF (SELECT sum(amount) FROM bookings) <> 0 THEN RAISE EXCEPTION 'out of balance'; END IF;
        RETURN NULL;
      END $$;
      CREATE CONSTRAINT TRIGGER balanced AFTER INSERT ON bookings
        DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION balanced()`);
    const late = fenced(pool, { name: 'bookings', grant: unheld(1) }, (tx) =>
      tx.query('INSERT INTO bookings VALUES (5), (-4)'),
    );
    await expect(late).rejects.toMatchObject({ code: 'ROLLED_BACK', cause: { message: 'out of balance' } });
  });

  it('rejects release() of the connection inside the callback', async () => {
    const small = open({ max: 1 });
    let other: Promise<unknown> = Promise.resolve();
    const careless = fenced(small, { name: 'released', grant: unheld(1) }, async (tx) => {
      other = small.query("INSERT INTO registers VALUES ('of somebody else', 1)");
      tx.release();
      await other;
      throw new Error('of the body');
    });
    await expect(careless).rejects.toMatchObject({ code: 'INVALID_ARGUMENT', outcome: 'notApplied' });
    await other;
    expect((await pool.query("SELECT FROM registers WHERE name = 'of somebody else'")).rowCount).toBe(1);
  });

  it('closes the connection if the callback throws with an open cursor, and blocks no later holder', async () => {
    const { name } = await openRegister(pool);
    const failing = fenced(pool, { name, grant: unheld(1) }, async (tx) => {
      await new Promise<void>((resolve) => tx.query(openCursor('SELECT generate_series(1, 9)', resolve)));
      throw new Error('of the body');
    });
    await expect(failing).rejects.toThrow('of the body');
    await fenced(pool, { name, grant: unheld(2) }, async () => undefined);
  }, 60_000);

  it('rejects and stays usable if the connection is killed during the callback', async () => {
    const register = await openRegister(pool);
    const broken = fenced(pool, { name: register.name, grant: unheld(1) }, async (tx) => {
      await tx.query('UPDATE registers SET value = 1 WHERE name = $1', [register.name]);
      const { rows } = await tx.query<{ pid: number }>('SELECT pg_backend_pid() AS pid');
      await Promise.all([once(tx, 'error'), pool.query('SELECT pg_terminate_backend($1)', [rows[0]?.pid])]);
    });
    // No COMMIT was sent, so the error is the driver's and not OUTCOME_UNKNOWN.
    await expect(broken).rejects.toMatchObject({ code: '57P01' });
    expect(await register.readUnclaimed()).toBe(0);
    await register.write(2, 2);
  });

  it('has its token table created without errors by concurrent createFences() calls', async () => {
    await pool.query('CREATE SCHEMA aside');
    const many = open({ max: 8, options: '-c search_path=aside' });
    const together = (work: () => Promise<unknown>): Promise<unknown> => Promise.all(Array.from({ length: 8 }, work));
    await together(() => many.query('SELECT pg_sleep(0.1)'));
    for (let round = 0; round < 10; round += 1) {
      await together(() => createFences(many));
      await many.query('DROP TABLE fences');
    }
  });

  it('returns every connection to the pool', async () => {
    const small = open({ max: 1 });
    const register = await openRegister(small);
    for (let token = 1; token <= 5; token += 1) {
      await register.write(token, token);
      const failing = fenced(small, { name: register.name, grant: unheld(token) }, () =>
        Promise.reject(new Error('x')),
      );
      await expect(failing).rejects.toThrow('x');
    }
    expect(await register.readUnclaimed()).toBe(5);
    expect(small.idleCount).toBe(1);
  });

  it('rolls back a change feed batch that fails halfway, and the next consumer applies that batch exactly once', async () => {
    const member = await startServer({ dataDir: ':memory:' });
    const client = await connect(member, { timeout: 60_000 });
    onTestFinished(() => client.close().then(() => member.stop()));
    await createFeedCursors(pool);
    await pool.query(CREATE_COPY);
    await client.kv.put('d/a', '1');
    const feed = client.feed('copy', { prefix: 'd/' });
    let firstToken = 0;
    const failing = postgresSink(pool, async (tx, batch) => {
      firstToken = batch.grant.token;
      if (batch.kind !== 'events') return applyBatch(tx, batch);
      await applyBatch(tx, { ...batch, events: batch.events.slice(0, 1) });
      throw new Error('the second event failed');
    });
    const first = feed.consume(failing).catch(String);
    await expect.poll(async () => (await readCopy(pool)).cursor).toBeGreaterThan(0);
    const { revision } = await client.txn().then(put('d/b', '2'), del('d/a')).commit();
    expect(await first).toBe('Error: the second event failed');
    const before = await readCopy(pool);
    expect(before.entries).toEqual({ 'd/a': '1' });
    expect(before.cursor).toBeLessThan(revision);

    // A paused first consumer would write like this, after the second has read the cursor and before it stores a batch.
    const sink = postgresSink(pool, applyBatch);
    let late: unknown;
    const load: FeedSink['load'] = async (claim) => {
      const cursor = await sink.load(claim);
      late = await sink
        .store({ ...claim, grant: { ...claim.grant, ...unheld(firstToken) } }, revision, undefined)
        .catch((error) => error);
      return cursor;
    };
    const second = feed.consume({ ...sink, load });
    await expect.poll(async () => (await readCopy(pool)).entries).toEqual({ 'd/b': '2' });
    await Promise.all([client.close(), second]);
    expect(late).toMatchObject({ code: 'FENCED' });
    const deliveries = (await readDeliveries(pool)).map(({ kind, key }) => `${kind} ${key}`.trim());
    expect(deliveries).toEqual(['resync', 'synced', 'put d/b', 'delete d/a']);
  });

  it('that copies key changes into a table reapplies the changes lost in a database restore', async () => {
    const member = await startServer({ dataDir: ':memory:' });
    const client = await connect(member, { timeout: 60_000 });
    onTestFinished(() => client.close().then(() => member.stop()));
    await pool.query('CREATE SCHEMA restored');
    const restored = open({ options: '-c search_path=restored' });
    await createFeedCursors(restored);
    await restored.query(CREATE_COPY);
    const consuming = client.feed('copy', { prefix: 'd/' }).consume(postgresSink(restored, applyBatch));
    const write = async (key: string): ReturnType<typeof readCopy> => {
      const { revision } = await client.kv.put(key, '1');
      await expect.poll(async () => (await readCopy(restored)).cursor).toBeGreaterThanOrEqual(revision);
      return readCopy(restored);
    };
    const backup = await write('d/a');
    await write('d/b');
    // The statements of one query are one transaction, which locks the fence first, as the sink does.
    await restored.query(`
      SELECT FROM fences FOR UPDATE;
      DELETE FROM entries WHERE key = 'd/b';
      UPDATE feed_cursors SET revision = ${backup.cursor}`);
    expect((await write('d/c')).entries).toEqual({ 'd/a': '1', 'd/b': '1', 'd/c': '1' });
    await Promise.all([client.close(), consuming]);
  });
});
