/** What `@quorate/client/cron` offers. */
import type { Client } from './client.js';
import type { ClusterCron as Coordinated } from './cron/cluster-cron.js';
import { loadParser } from './cron/rule-parser.js';
import { type CronOptions, specFrom } from './cron/spec.js';

export type { RunCoordinator } from './cron/cluster-cron.js';
export type { CronRun } from './cron/run.js';

/** As for `client.cron`. What is missing there is the rule: `node-cron` keeps it. */
export interface ClusterCronOptions extends Pick<CronOptions, 'timezone' | 'overlap' | 'startWithin' | 'keep'> {
  /** The same on every instance, and of one task in each. */
  readonly name: string;
}

/** What `schedule` of `node-cron` takes as its options, or a part of them. No class, so that linters let it be spread. */
export type ClusterCron = Pick<Coordinated, keyof Coordinated>;

/**
 * The options for a task of `node-cron` that is to run on one instance at a time: `schedule(rule, job, await clusterCron(client, …))`.
 * Rejects with UNSUPPORTED where `node-cron` is missing or too old, and says what to install.
 */
export async function clusterCron(client: Client, options: ClusterCronOptions): Promise<ClusterCron> {
  await loadParser();
  return client.schedules.coordinate(options.name, specFrom({ ...options, rule: '' }));
}
