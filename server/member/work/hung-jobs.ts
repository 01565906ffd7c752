/** Remembers the jobs that consumers report as hung. Only a consumer knows whether its job reports progress. */
import { QUEUE_LAYOUT } from '../../../common/recipes/layouts.ts';
import { HUNG_JOBS_MAX, HUNG_REPORT_MS } from '../../../common/work-outcomes.ts';
import { type ByteString, bytesFrom } from '../../lib/bytes.ts';
import { recipeObject } from '../recipe-index.ts';
import { NamedRecords } from './named-records.ts';
import type { ReportedOutcome } from './outcome.ts';
import type { StuckWork } from './work-state.ts';

/** A job that is not reported again within this time has ended, has made progress, or no longer holds up others. */
const FORGET_AFTER_MS = 2 * HUNG_REPORT_MS;

interface HungJob {
  readonly client: string;
  readonly quietSince: number;
  readonly reportedAt: number;
}

export class HungJobs {
  /** By queue, and then by the job's ID. */
  readonly #queues = new NamedRecords<Map<ByteString, HungJob>>();

  add({ name, item = '', client, durationMs }: ReportedOutcome, now: number): void {
    const jobs = this.#queues.get(name) ?? new Map<ByteString, HungJob>();
    if (jobs.has(item) || jobs.size < HUNG_JOBS_MAX)
      jobs.set(item, { client, quietSince: now - durationMs, reportedAt: now });
    this.#queues.set(name, jobs);
  }

  forgetOld(now: number): void {
    for (const [name, jobs] of this.#queues) {
      for (const [id, { reportedAt }] of jobs) if (now - reportedAt >= FORGET_AFTER_MS) jobs.delete(id);
      if (jobs.size === 0) this.#queues.delete(name);
    }
  }

  problems(now: number): readonly StuckWork[] {
    return Array.from(this.#queues, ([name, jobs]) => {
      const oldestFirst = [...jobs].sort(([, a], [, b]) => a.quietSince - b.quietSince);
      const oldest = oldestFirst[0]?.[1];
      return {
        code: 'job-hung',
        count: jobs.size,
        ageMs: now - (oldest?.quietSince ?? now),
        client: oldest?.client,
        items: oldestFirst.map(([id, { client }]) => {
          return { item: encodeURIComponent(bytesFrom(id).toString()), failures: 0, client, error: '' };
        }),
        ...recipeObject(QUEUE_LAYOUT.directory, `${name}/`),
      };
    });
  }
}
