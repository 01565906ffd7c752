/** Tests MySQL fencing against MariaDB. CI runs 30 seeds; QUORATE_FENCE_SEEDS=500 is the full run. */
import { setTimeout as delay } from 'node:timers/promises';
import { createPool, type Pool, type PoolConnection, type PoolOptions, type RowDataPacket } from 'mysql2/promise';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type Claim, createFences, fenced } from '../../../../client/integrations/fence/index.ts';
import { requireDatabase, useDatabase } from './databases.ts';
import { testLoss } from './lost-holder.ts';
import {
  testNoLostUpdates,
  testNoLostUpdatesInTransactions,
  type TransactionalRegister,
  unheld,
} from './two-holders.ts';

let opened = 0;

async function openRegister(pool: Pool): Promise<TransactionalRegister & { readonly name: string }> {
  opened += 1;
  const name = `register-${opened}`;
  await pool.query('INSERT INTO registers VALUES (?, 0)', [name]);
  const claim = (token: number): Claim => ({ name, grant: unheld(token) });
  const read = async (on: Pool | PoolConnection): Promise<number> => {
    const sql = 'SELECT value FROM registers WHERE name = ?';
    const [rows] = await on.query<RowDataPacket[]>({ sql, values: [name], rowsAsArray: false });
    return Number(rows[0]?.['value']);
  };
  const write = async (tx: PoolConnection, value: number): Promise<void> => {
    await tx.query('UPDATE registers SET value = ? WHERE name = ?', [value, name]);
  };
  return {
    name,
    claimAndRead: (token) => fenced(pool, claim(token), (tx) => read(tx)),
    readUnclaimed: () => read(pool),
    write: (token, value) => fenced(pool, claim(token), (tx) => write(tx, value)),
    increment: (token, think) =>
      fenced(pool, claim(token), async (tx) => {
        const value = await read(tx);
        await think();
        await write(tx, value + 1);
      }),
  };
}

describe.skipIf(!requireDatabase('mariadb'))('a MySQL transaction guarded by a fencing token', () => {
  const port = useDatabase('mariadb');
  const pools: Pool[] = [];
  const open = (options: PoolOptions = {}): Pool => {
    const pool = createPool({ host: '127.0.0.1', port: port(), user: 'root', database: 'app', ...options });
    pools.push(pool);
    return pool;
  };
  let pool: Pool;

  beforeAll(async () => {
    const bare = createPool({ host: '127.0.0.1', port: port(), user: 'root' });
    await bare.query('CREATE DATABASE app CHARACTER SET utf8mb4');
    await bare.end();
    pool = open();
    await pool.query('CREATE TABLE registers (name VARCHAR(64) PRIMARY KEY, value INT NOT NULL)');
    await Promise.all(Array.from({ length: 8 }, () => createFences(pool)));
  });
  afterAll(() => Promise.all(pools.map((one) => one.end())));

  testNoLostUpdates(() => openRegister(pool));
  testNoLostUpdatesInTransactions(() => openRegister(pool));

  testLoss((size) => open({ connectionLimit: size }));

  const levels = ['READ COMMITTED', 'REPEATABLE READ', 'SERIALIZABLE'];
  it.each(levels)('serializes concurrent transactions without failures at isolation level %s', async (level) => {
    const isolated = open();
    isolated.on('connection', (connection) => {
      void connection.query(`SET SESSION TRANSACTION ISOLATION LEVEL ${level}`);
      // The default since MariaDB 11.6.
      void connection.query('SET SESSION innodb_snapshot_isolation = ON');
    });
    const register = await openRegister(isolated);
    await Promise.all(Array.from({ length: 8 }, () => register.increment(1, () => delay(5))));
    expect(await register.readUnclaimed()).toBe(8);
  });

  it('applies an isolationLevel to one transaction', async () => {
    const small = open({ connectionLimit: 1 });
    const { name } = await openRegister(pool);
    const seesOtherCommits = async (tx: PoolConnection): Promise<boolean> => {
      const read = async (): Promise<unknown> =>
        (await tx.query<RowDataPacket[]>('SELECT value FROM registers WHERE name = ?', [name]))[0][0]?.['value'];
      const before = await read();
      await pool.query('UPDATE registers SET value = value + 1 WHERE name = ?', [name]);
      return (await read()) !== before;
    };
    const claim = { name, grant: unheld(1) };
    expect(await fenced(small, claim, seesOtherCommits, { isolationLevel: 'read committed' })).toBe(true);
    expect(await fenced(small, claim, seesOtherCommits)).toBe(false);
  });

  it('updates the token row even for an equal token, so that multi-primary clusters detect conflicts', async () => {
    const { name } = await openRegister(pool);
    // Replication sends only changed rows, both to replicas and to other cluster nodes.
    const replicated = async (): Promise<unknown> => {
      const [[status]] = await pool.query<RowDataPacket[]>('SHOW MASTER STATUS');
      return status?.['Position'];
    };
    await fenced(pool, { name, grant: unheld(7) }, async () => undefined);
    const before = await replicated();
    await fenced(pool, { name, grant: unheld(7) }, async () => undefined);
    expect(await replicated()).toBeGreaterThan(Number(before));
  });

  it('accepts an equal or higher token, and rejects a lower one without writing', async () => {
    const register = await openRegister(pool);
    await register.write(7, 1);
    await register.write(7, 2);
    await register.write(9, 3);
    const late = register.write(8, 100);
    await expect(late).rejects.toMatchObject({ code: 'FENCED', outcome: 'notApplied', retryable: false });
    expect(await register.readUnclaimed()).toBe(3);
    await register.write(9, 4);
  });

  it('blocks a newer lock holder until the older one commits, so the newer one reads the committed write', async () => {
    const register = await openRegister(pool);
    await register.write(1, 5);
    const claimed = Promise.withResolvers<void>();
    const older = register.increment(1, async () => {
      claimed.resolve();
      await delay(300);
    });
    await claimed.promise;
    expect(await register.claimAndRead(2)).toBe(6);
    await older;
  });

  it('distinguishes resource names that differ in case or trailing spaces', async () => {
    const claim = (name: string, token: number): Claim => ({ name, grant: unheld(token) });
    await fenced(pool, claim('Name', 9), async () => undefined);
    await fenced(pool, claim('name', 1), async () => undefined);
    await fenced(pool, claim('Name ', 1), async () => undefined);
    await expect(fenced(pool, claim('Name', 8), async () => undefined)).rejects.toMatchObject({ code: 'FENCED' });
  });

  it.each([
    { name: 'rows as arrays', options: { rowsAsArray: true } },
    { name: 'numbers as text', options: { supportBigNumbers: true, bigNumberStrings: true } },
    { name: 'affected rows only', options: { flags: ['-FOUND_ROWS'] } },
  ])('compares tokens correctly when the driver returns $name', async ({ options }) => {
    const register = await openRegister(open(options));
    const highest = Number.MAX_SAFE_INTEGER;
    await register.write(highest - 1, 1);
    await register.write(highest, 2);
    await register.write(highest, 3);
    await expect(register.write(highest - 1, 4)).rejects.toMatchObject({
      code: 'FENCED',
      detail: expect.stringContaining(`a higher token, ${highest}.`),
    });
    expect(await register.readUnclaimed()).toBe(3);
  });

  it('rolls back the writes and the stored token when the callback throws', async () => {
    const register = await openRegister(pool);
    const failing = fenced(pool, { name: register.name, grant: unheld(50) }, async (tx) => {
      await tx.query('UPDATE registers SET value = 50 WHERE name = ?', [register.name]);
      throw new Error('of the body');
    });
    await expect(failing).rejects.toThrow('of the body');
    await register.write(1, 1);
    expect(await register.readUnclaimed()).toBe(1);
  });

  it('rejects beginTransaction, commit and rollback inside the callback', async () => {
    const { name } = await openRegister(pool);
    for (const end of ['beginTransaction', 'commit', 'rollback'] as const) {
      const nested = fenced(pool, { name, grant: unheld(1) }, (tx) => tx[end]());
      await expect(nested).rejects.toMatchObject({ code: 'INVALID_ARGUMENT', outcome: 'notApplied' });
    }
  });

  it('rejects with OUTCOME_UNKNOWN if DDL in the callback commits implicitly', async () => {
    const { name } = await openRegister(pool);
    const ended = fenced(pool, { name, grant: unheld(1) }, (tx) => tx.query('CREATE TABLE aside (id INT)'));
    await expect(ended).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN', outcome: 'unknown' });
  });

  it('rejects and commits nothing if the callback continues after a deadlock', async () => {
    const [a, b] = [await openRegister(pool), await openRegister(pool)];
    const touch = 'UPDATE registers SET value = value + 1 WHERE name = ?';
    const other = await pool.getConnection();
    const careless = fenced(pool, { name: a.name, grant: unheld(1) }, async (tx) => {
      await tx.query(touch, [a.name]);
      // The other transaction changes more rows, so the deadlock detector rolls back the fenced one.
      await other.query('START TRANSACTION');
      for (let write = 0; write < 20; write += 1) await other.query('INSERT INTO registers VALUES (UUID(), 0)');
      await other.query(touch, [b.name]);
      const waiting = other.query(touch, [a.name]);
      await delay(100);
      const failure = await tx.query(touch, [b.name]).catch((error: unknown) => error);
      expect(failure).toMatchObject({ code: 'ER_LOCK_DEADLOCK' });
      await waiting;
      await other.query('ROLLBACK');
      await tx.query(touch, [a.name]);
    });
    await expect(careless).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' });
    other.release();
    expect(await a.readUnclaimed()).toBe(0);
    const [[row]] = await pool.query<RowDataPacket[]>('SELECT @@autocommit AS isOn');
    expect(row?.['isOn']).toBe(1);
  });

  it('rejects and stays usable if the connection is killed during the callback', async () => {
    const register = await openRegister(pool);
    const broken = fenced(pool, { name: register.name, grant: unheld(1) }, async (tx) => {
      await tx.query('UPDATE registers SET value = 1 WHERE name = ?', [register.name]);
      await pool.query(`KILL ${tx.threadId}`);
      await delay(100);
    });
    await expect(broken).rejects.toThrow(/closed|lost/i);
    expect(await register.readUnclaimed()).toBe(0);
    await register.write(2, 2);
  });

  it('returns every connection to the pool', async () => {
    const small = open({ connectionLimit: 1 });
    const register = await openRegister(small);
    for (let token = 1; token <= 5; token += 1) {
      await register.write(token, token);
      const failing = fenced(small, { name: register.name, grant: unheld(token) }, () =>
        Promise.reject(new Error('x')),
      );
      await expect(failing).rejects.toThrow('x');
    }
    expect(await register.readUnclaimed()).toBe(5);
  });
});
