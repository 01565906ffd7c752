/**
 * Start any number of copies: each stores an order together with a message in an outbox. One copy publishes the messages
 * of all copies in order, and another continues when that copy stops.
 */
import { append, connect, del, type FeedBatch, type KeyValue, put } from 'quorate';

const me = process.argv[2] ?? `shop-${process.pid}`;
const ending = new AbortController();
for (const signal of ['SIGTERM', 'SIGINT'] as const) process.once(signal, () => ending.abort());

const client = await connect(process.env['QUORATE_ENDPOINTS'] ?? '127.0.0.1:2379', { name: me });
await client
  .txn()
  .then(put(`app/orders/${me}`, 'paid'), append('app/outbox/', `the order of ${me}`))
  .commit();

function messagesOf(batch: FeedBatch): readonly KeyValue[] {
  if (batch.kind === 'initial') return batch.entries;
  return batch.kind === 'events' ? batch.events.flatMap((event) => (event.kind === 'put' ? [event.kv] : [])) : [];
}

async function relay(batch: FeedBatch): Promise<void> {
  const messages = messagesOf(batch);
  for (const message of messages) console.log(`${me} publishes ${message.text()}`);
  const last = messages.at(-1);
  // One transaction stores the cursor and deletes the published messages.
  if (last !== undefined) await batch.commit(del({ start: 'app/outbox/', end: `${last.key}\0` }));
}

await client.feed('relay', { prefix: 'app/outbox/' }).consume(relay, { signal: ending.signal });
await client.close();
