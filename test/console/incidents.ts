/** Stages the incidents of an on-call shift, all at once, on a member with a virtual clock. */
import { KVDefinition } from '../../proto/gen/etcd/kv.ts';
import { LeaseDefinition } from '../../proto/gen/etcd/lease.ts';
import { CoordinationDefinition } from '../../proto/gen/quorate/v1/coordination.ts';
import { z } from 'zod';
import type { Client } from '../../client/index.ts';
import { encodeWorker } from '../../common/recipes/sets.ts';
import type { TestClock } from '../../server/index.ts';
import { hang, inBackground, type startTimedMember } from './timed-member.ts';

const value = z.string();
export const everyTenSeconds = { rule: '*/10 * * * * *', timezone: 'UTC' };
const times = (count: number): number[] => Array.from({ length: count }, (_, place) => place);
export const failWith = (message: string) => (): never => {
  throw new Error(message);
};

/** Grants a lease that gets no keepalive, like that of a client that has died. */
async function grantDyingLease({ admin }: Client): Promise<bigint> {
  return (await admin.rpc.write(LeaseDefinition, 'leaseGrant', { TTL: 10n })).response.ID;
}

/** Adds a worker that dies to a set of four partitions in the namespace `shop/`. */
export async function stageDeadWorker(client: Client, set: string): Promise<void> {
  await client.admin.rpc.write(KVDefinition, 'put', {
    key: Buffer.from(`shop/partitions/${set}/workers/9`),
    value: Buffer.from(encodeWorker({ name: 'worker-9', count: 4 })),
    lease: await grantDyingLease(client),
  });
}

/** Stages a stalled feed and an orphaned partition on `worker`, and a deadlock with `other` on `lock` and `price`. */
export async function stageStuckWork(worker: Client, other: Client, clock: TestClock, lock: string): Promise<void> {
  await other.kv.put('products/1', '');
  inBackground(
    worker.feed('search', { prefix: 'products/' }).consume(({ kind }) => (kind === 'events' ? hang() : undefined)),
  );
  await other.kv.put('partitions/orders/owners/1', 'left by another program');
  inBackground(worker.partitions('orders', { count: 2 }).run(() => undefined));
  await other.mutex(lock).acquire();
  await worker.mutex('price').acquire();
  inBackground(other.mutex('price').acquire());
  inBackground(worker.mutex(lock).acquire());
  await clock.advance(1_000);
  await other.kv.delete('products/1');
}

export async function stageShift({ client, clock }: Awaited<ReturnType<typeof startTimedMember>>): Promise<void> {
  const [api, worker] = [await client('api-1', ''), await client('worker-1', '')];
  await worker.cron('invoices', everyTenSeconds, failWith('the mail server refused the connection'));
  await worker.cron('sync', { ...everyTenSeconds, expectedDuration: 1_000 }, hang);
  const mail = worker.queue('mail', { value });
  inBackground(mail.process(failWith('mailbox is full'), { attempts: 1 }));
  for (const job of times(70)) await mail.add(`receipt ${job}`);
  for (const job of times(120)) await api.queue('thumbnails', { value }).add(`image ${job}`);
  await stageStuckWork(worker, api, clock, 'stock');

  const holder = { attempt: 'a', names: [Buffer.from('mutex/db-migration')], metadata: Buffer.from('deploy-7') };
  await api.admin.rpc.write(CoordinationDefinition, 'acquire', { ...holder, lease: await grantDyingLease(api) });

  await Promise.all(times(60).map((key) => api.kv.put(`reports/${key}`, Buffer.alloc(50_000))));
  await Promise.all(times(2_000).map((key) => api.kv.put(`sessions/${key}`, 'x')));
  await clock.advance(140_000);
  // More routine releases than a member remembers.
  for (const _ of times(1_100)) await api.mutex('routine').run(() => undefined);
}
