/** For each ORM, a function that builds it on a pool, and returns the operations of an increment. */
exports.Drizzle = async (load) => {
  const { drizzle } = await load('drizzle-orm/node-postgres');
  const { sql } = await load('drizzle-orm');
  const { pgTable, integer } = await load('drizzle-orm/pg-core');
  const items = pgTable('items', { count: integer() });
  return (pool) => ({
    transaction: (body) => drizzle(pool).transaction(body),
    claim: (tx, token) => tx.execute(sql`SELECT quorate_claim('m', ${token})`),
    read: (tx) => tx.select().from(items),
    write: (tx, count) => tx.update(items).set({ count }),
  });
};

exports.Kysely = async (load) => {
  const { Kysely, PostgresDialect, sql } = await load('kysely');
  return (pool) => ({
    transaction: (body) => new Kysely({ dialect: new PostgresDialect({ pool }) }).transaction().execute(body),
    claim: (tx, token) => sql`SELECT quorate_claim('m', ${token})`.execute(tx),
    read: (tx) => tx.selectFrom('items').selectAll().execute(),
    write: (tx, count) => tx.updateTable('items').set({ count }).execute(),
  });
};

exports.Knex = async (load) => {
  const { default: knex } = await load('knex');
  return (pool) => ({
    transaction: (body) => knex({ client: 'pg', connectionPool: pool, log: { warn() {} } }).transaction(body),
    claim: (tx, token) => tx.raw("SELECT quorate_claim('m', ?)", [token]),
    read: (tx) => tx('items'),
    write: (tx, count) => tx('items').update({ count }),
  });
};
