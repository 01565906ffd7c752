/** Sends each tenant's report at the times that the tenant sets. A timing of `null` removes a deleted tenant's schedule. */
import type { Client, Job, Timing } from 'quorate';
import { z } from 'zod';

type SetTiming = (tenant: string, timing: Timing | null) => Promise<unknown>;

export function startReports(client: Client, send: (job: Job<string>) => Promise<void>): SetTiming {
  const reports = client.queue('reports', { value: z.string() });
  void reports.process(send, { concurrency: 5, jobTimeout: 600_000 });
  return (tenant, timing) => (timing === null ? reports.unschedule(tenant) : reports.schedule(tenant, timing, tenant));
}
