/** An instance in a process of its own: `PRODUCT NAME RULE ENDPOINTS`. Says `ready`, and a line of JSON for each run. */
import nodeCron from 'node-cron';
import { connect, type CronRun } from '../../../client/index.js';
import { clusterCron } from '../../../client/cron-index.js';

const [product, name = '', rule = '', endpoints = ''] = process.argv.slice(2);
const timezone = 'UTC';
const client = await connect(endpoints);
process.once('SIGTERM', () => {
  void client.close().then(() => process.exit());
});

function tell({ scheduledAt, token }: CronRun): void {
  console.log(JSON.stringify({ slot: scheduledAt.getTime(), token, startedAt: Date.now() }));
}

if (product === 'clusterCron') {
  const cluster = await clusterCron(client, { name, timezone });
  nodeCron.schedule(rule, (context) => tell(cluster.runOf(context)), cluster);
} else {
  await client.cron(name, { rule, timezone, missed: 'once' }, tell);
}
console.log('ready');
