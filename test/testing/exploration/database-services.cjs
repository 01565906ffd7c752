/**
 * Two small services on real databases: the first uses `pool` from `pg`, and the second uses `redis` from `ioredis`.
 * Each has one failover bug from a public report, unless `isFixed`. Every run resets its data first.
 */
const assert = require('node:assert/strict');
const { numberAt, pause, retry, runInstances } = require('./service-helpers.cjs');

async function transaction(db, work) {
  const connection = await db.connect();
  try {
    await connection.query('BEGIN');
    await work(connection);
    await connection.query('COMMIT');
  } catch (error) {
    await connection.query('ROLLBACK');
    throw error;
  } finally {
    connection.release();
  }
}

module.exports = ({ trackCalls, pool, redis }) => [
  // Source: Sequin, https://blog.sequinstream.com/postgres-sequences-can-commit-out-of-order
  {
    name: 'an outbox cursor that passes an uncommitted row',
    failure: 'order was never shipped',
    async scenario(cluster, isFixed) {
      const db = trackCalls(cluster, pool);
      await db.query(`
        CREATE TABLE IF NOT EXISTS orders (id text PRIMARY KEY);
        CREATE TABLE IF NOT EXISTS outbox (position serial, order_id text, is_sent boolean DEFAULT false);
        CREATE TABLE IF NOT EXISTS shipments (order_id text PRIMARY KEY);
        TRUNCATE orders, outbox, shipments RESTART IDENTITY`);
      const count = async (table) => (await db.query(`SELECT FROM ${table}`)).rowCount;
      // The shops write different rows, so no query waits for a row lock of a paused instance.
      const orders = { a: ['a1', 'a2', 'a3'], b: ['b1', 'b2', 'b3'] };
      const total = Object.values(orders).flat().length;
      const shop = async (ids) => {
        for (const id of ids) {
          if ((await db.query('SELECT FROM orders WHERE id = $1', [id])).rowCount > 0) continue;
          await transaction(db, async (tx) => {
            const { rowCount } = await tx.query('INSERT INTO orders VALUES ($1) ON CONFLICT DO NOTHING', [id]);
            if (rowCount > 0) await tx.query('INSERT INTO outbox (order_id) VALUES ($1)', [id]);
          });
          await pause(400);
        }
      };
      const relay = async (client) => {
        const readUnsent = async () => {
          if (isFixed) return db.query('SELECT * FROM outbox WHERE NOT is_sent ORDER BY position');
          const cursor = await retry(() => numberAt(client, 'cursor'));
          return db.query('SELECT * FROM outbox WHERE position > $1 ORDER BY position', [cursor]);
        };
        for (let isLastRound = false; !isLastRound;) {
          await pause(500);
          isLastRound = (await count('orders')) === total;
          for (const row of (await readUnsent()).rows) {
            await db.query('INSERT INTO shipments VALUES ($1) ON CONFLICT DO NOTHING', [row.order_id]);
            if (isFixed) await db.query('UPDATE outbox SET is_sent = true WHERE position = $1', [row.position]);
            else await retry(() => client.kv.put('cursor', String(row.position)));
          }
        }
      };
      await runInstances(cluster, { a: () => shop(orders.a), b: () => pause(200).then(() => shop(orders.b)), relay });
      assert.equal(await count('shipments'), total, 'an order was never shipped');
    },
  },
  // Source: Resque, https://github.com/resque/resque/issues/163
  {
    name: 'a worker that pops a job before it has run',
    isShort: true,
    failure: 'job is lost',
    async scenario(cluster, isFixed) {
      const db = trackCalls(cluster, redis);
      const images = ['i1', 'i2', 'i3', 'i4'];
      await db.del('images', 'thumbnails', 'working:a', 'working:b');
      await db.lpush('images', ...images);
      const resize = () => pause(50);
      const worker = async (_client, { name }) => {
        const working = `working:${name}`;
        const take = async () =>
          isFixed ? ((await db.lindex(working, 0)) ?? db.rpoplpush('images', working)) : db.rpop('images');
        for (let image = await take(); image !== null; image = await take()) {
          await resize();
          await db.sadd('thumbnails', image);
          if (isFixed) await db.lrem(working, 1, image);
        }
      };
      await runInstances(cluster, { a: worker, b: worker });
      assert.equal(await db.scard('thumbnails'), images.length, 'a job is lost');
    },
  },
];
