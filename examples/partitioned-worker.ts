/**
 * Start any number of copies: they share six partitions evenly. When a copy starts or stops, only the partitions that
 * must move are handed over, and each new owner continues at the checkpoint of the previous one.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { connect, type Partition, put } from 'quorate';

const me = process.argv[2] ?? `worker ${process.pid}`;
const ending = new AbortController();
for (const signal of ['SIGTERM', 'SIGINT'] as const) process.once(signal, () => ending.abort());

const client = await connect(process.env['QUORATE_ENDPOINTS'] ?? '127.0.0.1:2379', { name: me });

async function work(partition: Partition): Promise<void> {
  const { index, signal } = partition;
  const checkpoint = `app/checkpoints/${index}`;
  let position = Number((await client.kv.get(checkpoint))?.text() ?? 0);
  console.log(`${me} starts partition ${index} at ${position}`);
  while (!signal.aborted) {
    position += 1;
    await delay(100);
  }
  // The handover waits for this write. If the partition was lost instead, require() makes the commit fail.
  await client
    .txn()
    .require(partition)
    .then(put(checkpoint, String(position)))
    .commit();
  console.log(`${me} stops partition ${index} at ${position}`);
}

await client.partitions('mailboxes', { count: 6 }).run(work, { signal: ending.signal });
await client.close();
