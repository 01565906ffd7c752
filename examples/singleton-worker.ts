/**
 * Start any number of copies: one works while the others stand by. If the active copy dies, another takes over shortly
 * after the TTL. On SIGTERM or Ctrl-C, another takes over immediately.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { connect, isQuorateError, put } from 'quorate';

const me = process.argv[2] ?? `worker ${process.pid}`;
const ending = new AbortController();
for (const signal of ['SIGTERM', 'SIGINT'] as const) process.once(signal, () => ending.abort());

const client = await connect(process.env['QUORATE_ENDPOINTS'] ?? '127.0.0.1:2379');
try {
  await client.election('app/worker').lead(
    async (term) => {
      console.log(`${me} works, term ${term.token}`);
      // In an outage, these calls wait until the term ends.
      const whileLeading = { signal: term.lostSignal, timeout: Infinity };
      while (!term.stopSignal.aborted) {
        const done = Number((await client.kv.get('app/done', whileLeading))?.text() ?? 0);
        // If this process was paused and lost the leadership, require() makes the commit fail instead of writing.
        await client
          .txn()
          .require(term)
          .then(put('app/done', String(done + 1)))
          .commit(whileLeading);
        await delay(100, undefined, { signal: term.stopSignal }).catch(() => undefined);
      }
    },
    { ttl: 3_000, restart: true, signal: ending.signal },
  );
} catch (error) {
  // CANCELED means that a stop signal arrived while the process was standing by.
  if (!isQuorateError(error, 'CANCELED')) throw error;
}
await client.close();
console.log(`${me} has ended`);
