/** Sends each tenant's report at the times that the tenant sets. A timing of `null` removes a deleted tenant's schedule. */
import type { ClientBase } from 'pg';
import type { Client, Job, Timing } from 'quorate';
import { outbox } from 'quorate/outbox';
import { z } from 'zod';

type SetTiming = (tx: ClientBase, tenant: string, timing: Timing | null) => Promise<unknown>;

export function startReports(client: Client, send: (job: Job<string>) => Promise<void>): SetTiming {
  const reports = client.queue('reports', { value: z.string() });
  void reports.process(send, { concurrency: 5, jobTimeout: 600_000 });
  return (tx, tenant, timing) =>
    timing === null ? outbox(tx).unschedule(reports, tenant) : outbox(tx).schedule(reports, tenant, timing, tenant);
}
