/** Stages the incidents of an on-call shift, all at once, on a member with a virtual clock. */
import { LeaseDefinition } from '@quorate/proto/etcd/lease.js';
import { CoordinationDefinition } from '@quorate/proto/quorate/v1/coordination.js';
import { z } from 'zod';
import { hang, inBackground, type startTimedMember } from './timed-member.js';

const value = z.string();
const everyTenSeconds = { rule: '*/10 * * * * *', timezone: 'UTC' };
const times = (count: number): number[] => Array.from({ length: count }, (_, place) => place);
const failWith = (message: string) => (): never => {
  throw new Error(message);
};

export async function stageShift({ client, clock }: Awaited<ReturnType<typeof startTimedMember>>): Promise<void> {
  const [api, worker] = [await client('api-1', ''), await client('worker-1', '')];
  await worker.cron('invoices', everyTenSeconds, failWith('the mail server refused the connection'));
  await worker.cron('sync', everyTenSeconds, hang);
  const mail = worker.queue('mail', { value });
  inBackground(mail.process(failWith('mailbox is full'), { attempts: 1 }));
  for (const job of times(70)) await mail.add(`receipt ${job}`);
  for (const job of times(120)) await api.queue('thumbnails', { value }).add(`image ${job}`);
  await api.kv.put('products/1', '');
  inBackground(
    worker.feed('search', { prefix: 'products/' }).consume(({ kind }) => (kind === 'events' ? hang() : undefined)),
  );
  await api.kv.put('partitions/orders/owners/1', 'left by another program');
  inBackground(worker.partitions('orders', { count: 2 }).run(() => undefined));
  await api.mutex('stock').acquire();
  await worker.mutex('price').acquire();
  inBackground(api.mutex('price').acquire());
  inBackground(worker.mutex('stock').acquire());

  // A client that dies sends no keepalive for its lease.
  const { ID } = (await api.admin.rpc.write(LeaseDefinition, 'leaseGrant', { TTL: 10n })).response;
  const holder = { attempt: 'a', names: [Buffer.from('mutex/db-migration')], metadata: Buffer.from('deploy-7') };
  await api.admin.rpc.write(CoordinationDefinition, 'acquire', { ...holder, lease: ID });

  await Promise.all(times(60).map((key) => api.kv.put(`reports/${key}`, Buffer.alloc(50_000))));
  await Promise.all(times(2_000).map((key) => api.kv.put(`sessions/${key}`, 'x')));
  await clock.advance(1_000);
  await api.kv.delete('products/1');
  await clock.advance(140_000);
  // More routine releases than a member remembers.
  for (const _ of times(1_100)) await api.mutex('routine').run(() => undefined);
}
