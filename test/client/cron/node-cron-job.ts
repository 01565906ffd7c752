/** One schedule whose ticks are those of the real `node-cron`, on any number of instances, and what became of it. */
import * as nodeCron from 'node-cron';
import type { ScheduledTask, TaskContext, TaskOptions } from 'node-cron';
import { vi } from 'vitest';
import type { Client, CronRun, PastRun } from '../../../client/index.js';
import { type ClusterCron, clusterCron, type ClusterCronOptions } from '../../../client/cron-index.js';

export interface Start {
  readonly client: Client;
  readonly run: CronRun;
  readonly context: TaskContext;
}

export interface Instance {
  readonly cluster: ClusterCron;
  readonly task: ScheduledTask;
}

interface InstanceOptions extends Partial<ClusterCronOptions> {
  /** The package as the program has loaded it. */
  readonly cron?: Pick<typeof nodeCron, 'schedule'>;
  /** For `node-cron` alone. */
  readonly task?: TaskOptions;
}

const PATIENCE_MS = 60_000;
let names = 0;

export class NodeCronJob {
  readonly starts: Start[] = [];
  readonly skips: TaskContext[] = [];
  readonly tasks: ScheduledTask[] = [];
  /** With what names may have, and of no other test. */
  readonly name = `reports/${(names += 1)}: nightly`;
  readonly #body: (run: CronRun) => unknown;

  constructor(body: (run: CronRun) => unknown = () => undefined) {
    this.#body = body;
  }

  async on(
    client: Client,
    { cron = nodeCron, task: taskOptions, ...options }: InstanceOptions = {},
  ): Promise<Instance> {
    const cluster = await clusterCron(client, { name: this.name, timezone: 'UTC', ...options });
    const job = (context: TaskContext): unknown => {
      const run = cluster.runOf(context);
      this.starts.push({ client, run, context });
      return this.#body(run);
    };
    const task = cron.schedule('* * * * * *', job, { ...cluster, ...taskOptions });
    task.on('execution:skipped', (context) => void this.skips.push(context));
    this.tasks.push(task);
    return { cluster, task };
  }

  get slots(): readonly number[] {
    return this.starts.map(({ run }) => run.scheduledAt.getTime());
  }

  /** At least one. */
  async untilStarts(count: number): Promise<readonly [Start, ...Start[]]> {
    await until(() => this.starts.length >= count);
    const [first, ...others] = this.starts;
    if (first === undefined) throw new Error('wait for one at least');
    return [first, ...others];
  }

  /** What became of it, as soon as that stands in the history. */
  async endOf({ client, run }: Start): Promise<PastRun | undefined> {
    let record: PastRun | undefined;
    await until(async () => {
      const runs = await client.schedules.history(this.name);
      record = runs.find(({ scheduledAt }) => scheduledAt.getTime() === run.scheduledAt.getTime());
      return record?.state !== 'running';
    });
    return record;
  }
}

/** Fails with the condition when it never holds. */
export async function until(holds: () => boolean | Promise<boolean>): Promise<void> {
  const look = async (): Promise<void> => {
    if (!(await holds())) throw new Error(`does not hold after ${PATIENCE_MS} ms: ${holds.toString()}`);
  };
  await vi.waitFor(look, { timeout: PATIENCE_MS, interval: 20 });
}
