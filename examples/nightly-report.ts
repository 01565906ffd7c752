/**
 * Start any number of copies: each scheduled run happens on only one of them. The rule fires every two seconds for this
 * demo. For 03:00 every night, use `0 3 * * *`.
 */
import { connect, put } from 'quorate';

const me = process.argv[2] ?? `reporter ${process.pid}`;
const client = await connect(process.env['QUORATE_ENDPOINTS'] ?? '127.0.0.1:2379', { name: me });

const schedule = await client.cron('app/report', { rule: '*/2 * * * * *', timezone: 'Europe/Berlin' }, async (run) => {
  const slot = run.scheduledAt.toISOString();
  // If this process was paused and lost the lock, require() makes the commit fail instead of writing.
  await client
    .txn()
    .require(run)
    .then(put(`app/reports/${slot}`, me))
    .commit();
  console.log(`${me} reports for ${slot}, token ${run.token}`);
});

for (const signal of ['SIGTERM', 'SIGINT'] as const) {
  process.once(signal, () => {
    // Let a running report finish before closing the client.
    void schedule
      .close()
      .then(() => client.close())
      .then(() => console.log(`${me} has ended`));
  });
}
