import { Pool, type PoolClient, type PoolConfig } from 'pg';
import { postgresFenceSql } from 'quorate/fence';

export function openPool(config?: PoolConfig): Pool {
  const pool = new Pool({ statement_timeout: 5_000, ...config });
  pool.on('error', console.error); // without both listeners, an ended session crashes the process
  pool.on('connect', (connection) => connection.on('error', console.error));
  return pool;
}

export async function migrate(pool: Pool): Promise<void> {
  await pool.query(postgresFenceSql); // creates the table fences and the functions quorate_*
  await pool.query(`
    CREATE TABLE accounts (seller text PRIMARY KEY, balance int NOT NULL);
    CREATE TABLE payouts (
      id uuid PRIMARY KEY DEFAULT gen_random_uuid(),
      seller text NOT NULL, amount int NOT NULL, paid boolean NOT NULL DEFAULT false);
    CREATE UNIQUE INDEX one_open_payout ON payouts (seller) WHERE NOT paid;
    CREATE TRIGGER fence_old AFTER UPDATE OR DELETE ON payouts FOR EACH ROW
      WHEN (NOT quorate_claimed('seller/' || OLD.seller)) EXECUTE FUNCTION quorate_reject();
    CREATE TRIGGER fence_new AFTER INSERT OR UPDATE ON payouts FOR EACH ROW
      WHEN (NOT quorate_claimed('seller/' || NEW.seller)) EXECUTE FUNCTION quorate_reject()`);
}

/** Runs `work` in a transaction that fails if a newer holder has claimed the fence. */
export async function withClaim<T>(
  pool: Pool,
  fence: { name: string; token: number },
  work: (tx: PoolClient) => Promise<T>,
): Promise<T> {
  const tx = await pool.connect();
  try {
    await tx.query('BEGIN');
    await tx.query('SELECT quorate_claim($1, $2, 10000)', [fence.name, fence.token]);
    const result = await work(tx);
    await tx.query('COMMIT');
    tx.release();
    return result;
  } catch (error) {
    tx.release(true); // closes the connection, which rolls back
    throw error;
  }
}
