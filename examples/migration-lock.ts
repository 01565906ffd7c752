/**
 * Every instance of an app runs this at startup. One instance migrates the schema while the others wait for the lock.
 * If it dies, its lock expires within the TTL, and the next instance resumes at the first unfinished migration.
 */
import { connect, put } from 'quorate';

const migrations = ['create table users', 'add column email to users', 'create index on users (email)'];
const me = process.argv[2] ?? `instance ${process.pid}`;

const client = await connect(process.env['QUORATE_ENDPOINTS'] ?? '127.0.0.1:2379');
await client.locks.request('app/migrations', { ttl: 10_000, timeout: 60_000 }, async (lock) => {
  const done = Number((await client.kv.get('app/schema'))?.text() ?? 0);
  for (const [place, migration] of migrations.entries()) {
    if (place < done) continue;
    lock.assertHeld();
    console.log(`${me} runs: ${migration}`); // Run the migration here, fenced by lock.token if possible.
    await client
      .txn()
      .require(lock)
      .then(put('app/schema', String(place + 1)))
      .commit();
  }
});
console.log(`${me} serves schema ${(await client.kv.get('app/schema'))?.text()}`);
await client.close();
