/** A cron instance process. Arguments: `PRODUCT NAME RULE ENDPOINTS`. Prints `ready`, then one JSON line per run. */
import nodeCron from 'node-cron';
import { connect, type CronRun } from '../../../../client/index.ts';
import { clusterCron } from '../../../../client/cron-index.ts';

const [product, name = '', rule = '', endpoints = ''] = process.argv.slice(2);
const timezone = 'UTC';
const client = await connect(endpoints, { connectTimeout: 60_000 });
process.once('SIGTERM', () => {
  void client.close().then(() => process.exit());
});

function report({ scheduledAt, token }: CronRun): void {
  console.log(JSON.stringify({ slot: scheduledAt.getTime(), token, startedAt: Date.now() }));
}

if (product === 'clusterCron') {
  const cluster = await clusterCron(client, { name, timezone });
  nodeCron.schedule(rule, (context) => report(cluster.runOf(context)), cluster);
} else {
  await client.cron(name, { rule, timezone, missed: 'once' }, report);
}
console.log('ready');
