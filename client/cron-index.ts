/** The entry point of `@quorate/client/cron`. */
import { checkObject, wrongType } from './core/argument-types.ts';
import type { Client } from './client.ts';
import type { ClusterCron as Coordinated } from './recipes/cron/cluster-cron.ts';
import { checkInstalledNodeCron } from './recipes/cron/installed-node-cron.ts';
import type { CronOptions } from './recipes/cron/spec.ts';

export type { RunCoordinator } from './recipes/cron/cluster-cron.ts';
export type { CronRun } from './recipes/cron/run.ts';

/** Options of {@link clusterCron}. They mean the same as for `client.cron`, but the rule is passed to `node-cron`. */
export interface ClusterCronOptions
  extends Pick<
    CronOptions,
    | 'timezone'
    | 'overlap'
    | 'startWithin'
    | 'keep'
    | 'stopTimeout'
    | 'jobTimeout'
    | 'expectedDuration'
    | 'progressTimeout'
    | 'ttl'
    | 'outageGrace'
  > {
  /** The name of the schedule. It must be the same on every instance, and used by only one task per instance. */
  readonly name: string;
}

/** Task options for `schedule` of `node-cron`. It is not a class type, so that linters allow spreading it. */
export type ClusterCron = Pick<Coordinated, keyof Coordinated>;

/**
 * Returns options that make a `node-cron` task run each scheduled time on only one instance. Rejects with UNSUPPORTED
 * if `node-cron` is missing or too old, and with INVALID_ARGUMENT for an invalid option.
 *
 * @example
 * ```ts
 * cron.schedule('0 3 * * *', sendReport, await clusterCron(client, { name: 'report', timezone: 'UTC' }));
 * ```
 */
export async function clusterCron(client: Client, options: ClusterCronOptions): Promise<ClusterCron> {
  if (client?.schedules === undefined) throw wrongType('the first argument of clusterCron must be a client', client);
  checkObject('clusterCron needs options such as { name, timezone }', options);
  await checkInstalledNodeCron();
  return client.schedules.coordinate(options.name, options);
}
