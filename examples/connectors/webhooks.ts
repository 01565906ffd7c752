/** Delivers the webhooks of each tenant in order, with at most five in flight across all instances. */
import type { Client, Job } from 'quorate';
import { z } from 'zod';

type Send = (tenant: string, body: string) => Promise<unknown>;

export function startWebhooks(client: Client, deliver: (job: Job<string>) => Promise<void>): Send {
  const webhooks = client.queue('webhooks', { value: z.string() });
  void webhooks.process(deliver, { concurrency: 5, globalConcurrency: 5, jobTimeout: 30_000 });
  return (tenant, body) => webhooks.add(body, { group: tenant });
}
