/** The application of the quiet profile: single writes, locks and jobs between reads. It exits at the first error. */
import { connect } from 'quorate';
import { z } from 'zod';

const KEYS = 1_000;
const HELD_LOCKS_MAX = 500;
const LEASES = 20;
/** More concurrent rounds end the test sooner, but their entries share more blocks. */
const CONCURRENCY = 12;
/** A read of this key uses half a block of the Buffer pool, as the heartbeats and small reads of several seconds do. */
const LONG_KEY = 'k'.repeat(Buffer.poolSize / 2 - 1_000);

const options = { timeout: 60_000, connectTimeout: 60_000 };
const clients = await Promise.all(process.argv.slice(2).map((endpoint) => connect(endpoint, options)));
const value = z.number();
const held = [];

async function read() {
  await Promise.all(clients.map(({ kv }) => kv.get(LONG_KEY, { consistency: 'serializable' })));
}

for (const client of clients) {
  await client.mirror('settings/', { value });
  for (let count = 0; count < LEASES; count += 1) await client.lease.grant({ ttl: 10_000 });
}
void clients[0].queue('jobs', { value }).process(read, { concurrency: CONCURRENCY });

async function runRound(round) {
  const client = clients[round % clients.length];
  const key = `settings/${round % KEYS}`;
  await client.kv.put(key, `${round}`);
  await client.kv.get(key);
  await read();
  held.push(await client.mutex(`locks/${round}`).acquire());
  await read();
  if (held.length > HELD_LOCKS_MAX) await held.shift().release();
  await read();
  if (round % 4 === 0) await client.queue('jobs', { value }).add(round).then(read);
}

let rounds = 0;
await Promise.all(
  Array.from({ length: CONCURRENCY }, async () => {
    for (;;) await runRound((rounds += 1));
  }),
);
