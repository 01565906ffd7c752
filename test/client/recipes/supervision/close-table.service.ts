/** A service that runs one callback, and closes its client. Arguments: endpoint, namespace, callback, place, `exit`, trace. */
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { schedule } from 'node-cron';
import { clusterCron } from '../../../../client/cron-index.ts';
import { connect } from '../../../../client/index.ts';
import { instrument } from '../../../../client/integrations/otel/index.ts';

type Callback = (owner: { readonly stopSignal: AbortSignal }) => Promise<void>;

const [endpoint, namespace = '', kind = '', place = '', ending, trace] = process.argv.slice(2);
if (trace === 'no trace') Object.defineProperty(Error, 'stackTraceLimit', { value: 0, writable: false });
if (trace === 'OpenTelemetry') await instrument();
const timeout = trace === 'no trace' && place === 'the callback' ? 2_000 : 600_000;
const client = await connect(endpoint, { namespace, connectTimeout: 60_000, timeout: 60_000 });
const options = { ttl: 600_000 };
const anything = { '~standard': { version: 1, vendor: 'test', validate: (value: unknown) => ({ value }) } } as const;
const queue = client.queue('x', { value: anything });

const KINDS: Record<string, (callback: Callback) => Promise<unknown>> = {
  request: (callback) => client.locks.request('x', options, callback),
  semaphore: (callback) => client.semaphore('x', { permits: 1 }).run(callback, options),
  lead: (callback) => client.election('x').lead(callback, options),
  nested: (callback) => client.election('x').lead(() => client.mutex('x').run(callback, options), options),
  once: (callback) => client.once('x', callback, { lockTtl: options.ttl }),
  cron: (callback) => client.cron('x', { rule: '* * * * * *', timezone: 'UTC' }, callback),
  async 'node-cron'(callback) {
    const cluster = await clusterCron(client, { name: 'x', timezone: 'UTC' });
    const task = schedule('* * * * * *', (run) => callback(cluster.runOf(run)).then(() => task.stop()), cluster);
  },
  job: (callback) => queue.add(1).then(() => queue.process(callback, options)),
  batch: (callback) => client.feed('x', { prefix: 'p/' }).consume(callback, options),
  partition: (callback) => client.partitions('x', { count: 1 }).run(callback, options),
};

async function shutDown(): Promise<void> {
  void client.kv.put('pending', '');
  await client.close({ timeout });
  console.log(`closed with ${client.stats().leases > 0 ? 'leases' : 'no lease'}`);
  if (ending === 'exit') process.exit(0);
}

const listen = (): unknown => process.once('SIGTERM', () => void shutDown());
const terminate = (): unknown => process.kill(process.pid, 'SIGTERM');
const PLACES: Record<string, () => unknown> = {
  'an outer handler': terminate,
  'an inner handler': () => (listen(), terminate()),
  'an unawaited call': () => void shutDown(),
  'the callback': shutDown,
};

if (place === 'an outer handler') listen();
await client.kv.put('presence', '', { lease: await client.lease.grant(options) });
await KINDS[kind]?.(async ({ stopSignal }) => {
  // A task that reads `aborted` would count as interrupted, even if it has begun the stop.
  const stopped = once(stopSignal, 'abort');
  await PLACES[place]?.();
  await stopped;
  await sleep(100);
  console.log('returned');
}).catch((error: { code: string }) => console.error(`rejected with ${error.code}`));
