/**
 * The same operations on a table `items (id, count)`, or on Redis, in each library. `load` imports a library.
 * An operation gets the object that a test wraps, and a small number. `increment` waits for `pause` inside a transaction.
 */
const failure = () => new Error('rolled back');

module.exports = {
  async pg(load, config) {
    const pool = new (await load('pg')).default.Pool(config).on('error', () => {});
    const transaction = async (db, work) => {
      const tx = await db.connect();
      try {
        await tx.query('BEGIN');
        await work(tx);
        await tx.query('COMMIT');
      } catch (error) {
        await tx.query('ROLLBACK').catch(() => {});
        throw error;
      } finally {
        tx.release();
      }
    };
    return {
      db: pool,
      close: () => pool.end(),
      read: async (db) => (await db.query('SELECT count FROM items WHERE id = 1')).rows[0].count,
      write: (db, count) =>
        db.query('UPDATE items SET count = $1 WHERE id = 1', [count]).then(({ rowCount }) => rowCount),
      increment: (db, _, pause) => transaction(db, (tx) => tx.query('UPDATE items SET count = count + 1').then(pause)),
      rollBack: (db) => transaction(db, (tx) => tx.query('DELETE FROM items').then(() => Promise.reject(failure()))),
      withCallbacks: (db, id) =>
        new Promise((resolve) =>
          db.connect((_, connection, done) =>
            connection.query('SELECT * FROM items WHERE id > $1', [id], (_error, { rows }) => resolve([done(), rows])),
          ),
        ),
      invalid: (db) => db.query('SELECT missing'),
    };
  },

  async postgres(load, config) {
    const real = (await load('postgres')).default({ ...config, prepare: false });
    return {
      db: real,
      close: () => real.end(),
      read: async (sql) => (await sql`SELECT count FROM items WHERE id = 1`)[0].count,
      write: (sql, count) => sql`UPDATE items SET ${sql({ count })} WHERE id = 1`,
      increment: (sql, _, pause) => sql.begin((tx) => tx`UPDATE items SET count = count + 1`.then(pause)),
      rollBack: (sql) => sql.begin((tx) => tx`DELETE FROM items`.then(() => Promise.reject(failure()))),
      composed: (sql, id) =>
        sql`SELECT ${sql(['id'])} FROM items ${id > 1 ? sql`WHERE id IN ${sql([id, 1])}` : sql``}`.values(),
      pipelined: (sql, id) => sql.begin('read only', (tx) => [tx`SELECT ${id}::int AS one`, tx`SELECT * FROM items`]),
      nested: (sql) =>
        sql.begin((tx) => tx.savepoint((inner) => inner`SELECT missing`).catch(() => tx`SELECT 1 AS one`)),
      // oxlint-disable-next-line typescript/no-meaningless-void-operator -- The query must be created and never awaited.
      unused: (sql) => void sql`DELETE FROM items`,
      invalid: (sql) => sql`SELECT missing`.catch((error) => error.code),
    };
  },

  async knex(load, { max, ...connection }) {
    const real = (await load('knex')).default({ client: 'pg', connection, pool: { min: 0, max } });
    return {
      db: real,
      close: () => real.destroy(),
      read: async (knex) => (await knex('items').where({ id: 1 }).first()).count,
      write: (knex, count) => knex('items').where({ id: 1 }).update({ count }),
      increment: (knex, _, pause) => knex.transaction((tx) => tx('items').increment('count').then(pause)),
      rollBack: (knex) =>
        knex.transaction((tx) =>
          tx('items')
            .delete()
            .then(() => Promise.reject(failure())),
        ),
      composed: (knex, id) =>
        knex('items')
          .select({ twice: knex.raw('?? * 2', ['count']) })
          .whereIn('id', knex('items').select('id').where('id', '>=', id))
          .orWhere((group) => group.where('count', knex.raw('?', [id])))
          .unionAll([knex.select(knex.raw('0'))]),
      async explicit(knex, count) {
        const tx = await knex.transaction();
        await knex('items').transacting(tx).update({ count });
        await (count > 1 ? tx.commit() : tx.rollback());
      },
      nested: (knex) => knex.transaction((tx) => tx.transaction((inner) => inner('items').orderBy('id'))),
      unused: (knex) => knex('items').delete().toString(),
      invalid: (knex) => knex('missing').catch((error) => error.code),
    };
  },

  async drizzle(load, config) {
    const pool = new (await load('pg')).default.Pool(config).on('error', () => {});
    const { eq, gte, inArray, sql } = await load('drizzle-orm');
    const { integer, pgTable } = await load('drizzle-orm/pg-core');
    const items = pgTable('items', { id: integer(), count: integer() });
    return {
      db: (await load('drizzle-orm/node-postgres')).drizzle(pool, { schema: { items } }),
      close: () => pool.end(),
      read: async (db) => (await db.select().from(items).where(eq(items.id, 1)))[0].count,
      write: (db, count) => db.update(items).set({ count }).where(eq(items.id, 1)).returning(),
      increment: (db, _, pause) => db.transaction((tx) => tx.update(items).set({ count: sql`count + 1` }).then(pause)),
      rollBack: (db) => db.transaction((tx) => tx.delete(items).then(() => tx.rollback())),
      composed(db, id) {
        const large = db.select().from(items).where(gte(items.id, id)).as('large');
        const ids = db.select({ id: items.id }).from(items);
        return db
          .select({ id: large.id })
          .from(large)
          .innerJoin(items, eq(items.id, large.id))
          .where(inArray(large.id, ids));
      },
      relational: (db, id) => db.query.items.findMany({ where: (row, { gt }) => gt(row.id, id) }),
      nested: (db) => db.transaction((tx) => tx.transaction((inner) => inner.select().from(items))),
      unused: (db) => db.delete(items).toSQL(),
      invalid: (db) => db.execute(sql`SELECT missing`),
    };
  },

  async kysely(load, config) {
    const { Kysely, PostgresDialect, sql } = await load('kysely');
    const pool = new (await load('pg')).default.Pool(config).on('error', () => {});
    const real = new Kysely({ dialect: new PostgresDialect({ pool }) });
    const add = (tx) => tx.updateTable('items').set((row) => ({ count: row('count', '+', 1) }));
    return {
      db: real,
      close: () => real.destroy(),
      read: async (db) => (await db.selectFrom('items').selectAll().where('id', '=', 1).executeTakeFirst()).count,
      write: (db, count) => db.updateTable('items').set({ count }).where('id', '=', 1).returningAll().execute(),
      increment: (db, _, pause) => db.transaction().execute((tx) => add(tx).execute().then(pause)),
      rollBack: (db) =>
        db.transaction().execute((tx) =>
          add(tx)
            .execute()
            .then(() => Promise.reject(failure())),
        ),
      composed: (db, id) =>
        db
          .with('large', (inner) => inner.selectFrom('items').select('id').where('id', '>=', id))
          .selectFrom('items')
          .select([db.fn.sum('count').as('sum')])
          .where((row) => row.or([row('id', 'in', db.selectFrom('large').select('id')), row('count', '=', id)]))
          .execute(),
      async explicit(db, id) {
        const tx = await db.startTransaction().execute();
        await add(tx).execute();
        await (id > 1 ? tx.commit() : tx.rollback()).execute();
      },
      raw: async (db, id) => (await sql`SELECT ${id}::int AS one`.execute(db)).rows,
      invalid: (db) => db.selectFrom('missing').selectAll().execute(),
    };
  },

  async ioredis(load, { host, port }) {
    const real = new (await load('ioredis')).Redis({ host, port });
    real.defineCommand('double', { numberOfKeys: 1, lua: 'return 2 * redis.call("incr", KEYS[1])' });
    await real.ping();
    return {
      db: real,
      close: () => real.disconnect(),
      read: async (redis) => Number(await redis.get('count')),
      write: (redis, count) => redis.set('count', count),
      transaction: (redis, id) => redis.multi().incrby('count', id).hset('hash', { id }).hgetall('hash').exec(),
      pipelined: (redis, id) =>
        redis
          .pipeline([['incrby', 'count', id]])
          .getBuffer('count')
          .exec(),
      script: (redis) => redis.double('count'),
      withCallback: (redis) => new Promise((resolve) => redis.get('count', (_, value) => resolve(value))),
      invalid: (redis) => redis.call('missing'),
    };
  },
};
