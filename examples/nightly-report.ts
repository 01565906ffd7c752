/**
 * Start it as often as you like: each run of the schedule happens on one of them. The rule is for every two seconds, so that there is
 * something to see; at three every night it would be `0 3 * * *`.
 */
import { connect, put } from 'quorate';

const me = process.argv[2] ?? `reporter ${process.pid}`;
const client = await connect(process.env['QUORATE_ENDPOINTS'] ?? '127.0.0.1:2379', { name: me });

const schedule = await client.cron('app/report', { rule: '*/2 * * * * *', timezone: 'Europe/Berlin' }, async (run) => {
  const slot = run.scheduledAt.toISOString();
  // Whoever was stopped for too long and wakes up writes nothing: FENCED.
  await client
    .txn()
    .require(run)
    .then(put(`app/reports/${slot}`, me))
    .commit();
  console.log(`${me} reports for ${slot}, token ${run.token}`);
});

for (const signal of ['SIGTERM', 'SIGINT'] as const) {
  process.once(signal, () => {
    // Lets a report that has begun come to its end.
    void schedule
      .close()
      .then(() => client.close())
      .then(() => console.log(`${me} has ended`));
  });
}
