import { integer, pgTable, text } from 'drizzle-orm/pg-core';
import { Pool, type PoolConfig } from 'pg';
import { postgresFenceSql } from 'quorate/fence';

export const accounts = pgTable('accounts', { id: text().primaryKey(), balance: integer().notNull() });
export const deposits = pgTable('deposits', { id: text().primaryKey(), amount: integer().notNull(), state: text() });

export function openPool(config?: PoolConfig): Pool {
  const pool = new Pool(config);
  pool.on('error', console.error); // without both listeners, an ended session crashes the process
  pool.on('connect', (connection) => connection.on('error', console.error));
  return pool;
}

export async function migrate(pool: Pool): Promise<void> {
  await pool.query(postgresFenceSql); // creates the table fences and the functions quorate_*
  await pool.query(`
    CREATE TABLE accounts (id text PRIMARY KEY, balance int NOT NULL);
    CREATE TABLE deposits (id text PRIMARY KEY, amount int NOT NULL, state text);
    CREATE TABLE reports (night timestamptz PRIMARY KEY, total bigint);
    CREATE TRIGGER fence_old AFTER UPDATE OR DELETE ON accounts FOR EACH ROW
      WHEN (NOT quorate_claimed('account/' || OLD.id)) EXECUTE FUNCTION quorate_reject();
    CREATE TRIGGER fence_new AFTER INSERT OR UPDATE ON accounts FOR EACH ROW
      WHEN (NOT quorate_claimed('account/' || NEW.id)) EXECUTE FUNCTION quorate_reject()`);
}
