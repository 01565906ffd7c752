/** Delivers the webhooks of each tenant in order, with at most five in flight across all instances. */
import type { ClientBase } from 'pg';
import type { Client, Job } from 'quorate';
import { outbox } from 'quorate/outbox';
import { z } from 'zod';

type Send = (tx: ClientBase, tenant: string, body: string) => Promise<unknown>;

export function startWebhooks(client: Client, deliver: (job: Job<string>) => Promise<void>): Send {
  const webhooks = client.queue('webhooks', { value: z.string() });
  void webhooks.process(deliver, { concurrency: 5, globalConcurrency: 5, jobTimeout: 30_000 });
  return (tx, tenant, body) => outbox(tx).add(webhooks, body, { group: tenant });
}
