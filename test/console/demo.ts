/** Fills a cluster with the state of a small application, so that every screen of the web console has content. */
import { setTimeout as delay } from 'node:timers/promises';
import { z } from 'zod';
import { type Client, connect, workSet } from '../../client/index.ts';
import { silentLogger } from '../../client/lib/logger.ts';
import { until } from '../harness/cluster.ts';

const never = (): Promise<never> => new Promise(() => undefined);
const untilAborted = ({ signal }: { signal: AbortSignal }) =>
  new Promise((resolve) => signal.addEventListener('abort', resolve));
/** Long enough that no lock expires while a busy machine runs the tests. */
const ttl = 120_000;

/** `suffix` is appended to every name and value. Returns the routes of the detail screens, and the clients. */
export async function startDemo(endpoints: readonly string[], suffix = '') {
  const named = (name: string): string => name + suffix;
  // The names of recipes may not contain a slash.
  const plain = (name: string): string => named(name).replaceAll('/', '');
  const clients = await Promise.all(
    ['api-1', 'api-2', 'worker-1'].map((name) =>
      connect(endpoints, { name: named(name), logger: silentLogger, timeout: 60_000 }),
    ),
  );
  const [first, second, worker] = clients as [Client, Client, Client];
  const background = (work: Promise<unknown>): void => void work.catch(() => undefined);

  const limits = (requests: number) =>
    JSON.stringify({ requestsPerSecond: requests, burst: 20, region: named('eu') }, null, 2);
  for (const requests of [100, 250]) await first.kv.put(named('config/limits'), limits(requests));
  for (const key of ['config/features/search', 'products/1', 'products/2', 'maintenance'])
    await first.kv.put(named(key), named('on'));
  const lease = await first.lease.grant({ ttl });
  await first.kv.put(named('presence/api-1'), 'online', { lease });

  for (const client of [first, second, worker, first])
    await client.mutex(named('billing')).run(() => delay(150), { ttl });
  await second.mutex(named('billing')).acquire({ ttl });
  background(worker.mutex(named('billing')).acquire({ ttl }));
  for (const client of [first, worker]) await client.semaphore(named('exports'), { permits: 4 }).acquire({ ttl });
  for (const client of clients)
    background(client.election(named('scheduler')).lead(untilAborted, { ttl, value: named('10.0.0.7') }));

  let runs = 0;
  await worker.cron(plain('invoices'), { rule: '0 3 * * *', timezone: 'Europe/Berlin' }, async () => {
    await delay(100);
    if ((runs += 1) === 2) throw new Error(named('the mail server refused the connection'));
  });
  for (let count = 1; count <= 3; count += 1) {
    await worker.schedules.trigger(plain('invoices'));
    await until('a run', 60_000, async () => runs >= count || undefined);
  }

  for (const [place, client] of [first, second].entries()) {
    await client
      .registry(plain('api'))
      .register({ address: named(`10.0.0.${7 + place}:8080`), metadata: { zone: named('a') }, ttl });
    background(client.partitions(plain('orders'), { count: 16 }).run(untilAborted, { ttl }));
    const connectors = workSet(client, plain('connectors'), { prefix: `${plain('tenants')}/`, value: z.string() });
    background(connectors.run(untilAborted, { ttl, address: named(`10.0.0.${7 + place}:8080`) }));
  }
  for (const tenant of ['acme', 'globex', 'initech'])
    await first.kv.put(`${plain('tenants')}/${named(tenant)}`, '"on"');
  const mail = worker.queue(plain('mail'), { value: z.string() });
  await mail.add('fails', { id: plain('receipt-17') });
  for (let count = 0; count < 4; count += 1) await mail.add('takes long');
  const send = ({ value }: { value: string }) =>
    value === 'fails' ? Promise.reject(new Error(named('mailbox is full'))) : never();
  background(mail.process(send, { attempts: 1, ttl }));
  background(worker.feed(plain('search'), { prefix: 'products/' }).consume(() => undefined, { ttl }));
  await until('the queue and the feed', 60_000, async () => {
    const { dead, active } = await mail.stats();
    return (dead === 1 && active === 1 && (await first.kv.get(`feed/${plain('search')}/cursor`)) !== null) || undefined;
  });

  const details = {
    lock: { name: named('mutex/billing').replaceAll('%', '%25') },
    key: { key: named('config/limits').replaceAll('%', '%25') },
    schedule: { name: plain('invoices') },
    service: { name: plain('api') },
    'partition-set': { name: plain('orders') },
    'work-set': { name: plain('connectors') },
    queue: { name: plain('mail') },
    lease: { lease: lease.id as string },
    client: { name: named('api-2') },
  };
  return {
    details,
    first,
    second,
    worker,
    close: () => Promise.all(clients.map((client) => client.close({ timeout: 0 }))),
  };
}

/** Adds a deadlock, a failing schedule and a queue without a consumer, and loses a lock. */
export async function stageTrouble({ first, second, worker }: Demo, endpoints: readonly string[]): Promise<void> {
  await first.mutex('cart').acquire({ ttl });
  await second.mutex('price').acquire({ ttl });
  void Promise.allSettled([first.mutex('price').acquire({ ttl }), second.mutex('cart').acquire({ ttl })]);
  await worker.cron('sync', { rule: '*/5 * * * * *', timezone: 'UTC' }, () => Promise.reject(new Error('no route')));
  await first.queue('thumbnails', { value: z.string() }).add('photo.jpg');
  const deploy = await connect(endpoints, { name: 'deploy-7', logger: silentLogger });
  const lease = await deploy.lease.grant({ ttl });
  await deploy.mutex('db-migration').acquire({ lease });
  await lease.revoke();
  await deploy.close();
}

export type Demo = Awaited<ReturnType<typeof startDemo>>;
