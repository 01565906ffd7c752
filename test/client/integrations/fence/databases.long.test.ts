import { Resolver } from 'node:dns';
import pg from 'pg';
import { expect, test } from 'vitest';
import { requireDatabase, startDatabase } from './databases.js';

test.skipIf(!requireDatabase('postgres'))('PostgreSQL starts beside 1,200 DNS resolvers of earlier tests', async () => {
  // With conda-forge's Node.js, each resolver holds a file descriptor that child processes inherit.
  const resolvers = Array.from({ length: 1_200 }, () => new Resolver());
  const database = await startDatabase('postgres');
  const client = new pg.Client({ host: '127.0.0.1', port: database.port, user: 'postgres' });
  try {
    await client.connect();
    expect((await client.query('SELECT 1 AS one')).rows).toEqual([{ one: 1 }]);
  } finally {
    await client.end();
    await database.stop();
    for (const resolver of resolvers) resolver.cancel();
  }
});
