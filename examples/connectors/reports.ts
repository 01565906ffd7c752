/** Gives each tenant a schedule, whose runs stay on the instance that owns the tenant's item. */
import { once } from 'node:events';
import { type Client, type CronRun, workSet } from 'quorate';
import { z } from 'zod';

export function runReports(client: Client, report: (tenant: string, run: CronRun) => unknown): Promise<void> {
  const reports = workSet(client, 'reports', { prefix: 'report-rules/', value: z.object({ rule: z.string() }) });
  return reports.run(async ({ key, value, signal }) => {
    const name = `report/${key}`;
    const options = { rule: value.rule, timezone: 'UTC', retries: 3, jobTimeout: 600_000 };
    const schedule = await client.cron(name, options, (run) => report(key, run));
    if (!signal.aborted) await once(signal, 'abort');
    await schedule.close();
    if ((await reports.status(key)) === null) await client.schedules.remove(name);
  });
}
