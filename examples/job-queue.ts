/**
 * Start any number of copies: each adds three jobs, and all copies share the work. The second job of each copy fails
 * once and is retried. On SIGTERM or Ctrl-C, a copy finishes its running jobs first.
 */
import { connect, put } from 'quorate';
import { z } from 'zod';

const me = process.argv[2] ?? `worker-${process.pid}`;
const ending = new AbortController();
for (const signal of ['SIGTERM', 'SIGINT'] as const) process.once(signal, () => ending.abort());

const client = await connect(process.env['QUORATE_ENDPOINTS'] ?? '127.0.0.1:2379', { name: me });
const invoices = client.queue('invoices', { value: z.object({ customer: z.string(), month: z.number() }) });

for (const month of [1, 2, 3]) await invoices.add({ customer: me, month }, { id: `${me}-${month}` });

await invoices.process(
  async (job) => {
    if (job.value.month === 2 && job.attempt === 1) throw new Error('the printer is busy');
    // The key is written exactly once, because the same transaction acknowledges the job.
    await client
      .txn()
      .then(put(`app/invoices/${job.id}`, me), job.ackOp())
      .commit();
    console.log(`${me} prints invoice ${job.id} in attempt ${job.attempt}`);
  },
  { concurrency: 2, backoff: 100, signal: ending.signal },
);
await client.close();
