/** A test schedule driven by the real `node-cron` on any number of instances, with a record of its runs. */
import * as nodeCron from 'node-cron';
import type { ScheduledTask, TaskContext, TaskOptions } from 'node-cron';
import { vi } from 'vitest';
import type { Client, CronRun, PastRun } from '../../../../client/index.ts';
import { type ClusterCron, clusterCron, type ClusterCronOptions } from '../../../../client/cron-index.ts';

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
  /** The node-cron module to use: the ES module or the CommonJS build. */
  readonly cron?: Pick<typeof nodeCron, 'schedule'>;
  /** Extra task options that are passed only to `node-cron`. */
  readonly task?: TaskOptions;
}

const TIMEOUT_MS = 60_000;
let names = 0;

export class NodeCronJob {
  readonly starts: Start[] = [];
  readonly skips: TaskContext[] = [];
  readonly tasks: ScheduledTask[] = [];
  /** A name that is unique per test and contains special characters. */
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

  /** Waits for `count` job starts and returns the starts. `count` must be at least 1. */
  async untilStarts(count: number): Promise<readonly [Start, ...Start[]]> {
    await until(() => this.starts.length >= count);
    const [first, ...others] = this.starts;
    if (first === undefined) throw new Error('wait for one at least');
    return [first, ...others];
  }

  /** Waits until the history records the end of a run, and returns that entry. */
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

/** Polls until `holds` returns true. On timeout, fails with the source text of the condition. */
export async function until(holds: () => boolean | Promise<boolean>): Promise<void> {
  const check = async (): Promise<void> => {
    if (!(await holds())) throw new Error(`does not hold after ${TIMEOUT_MS} ms: ${holds.toString()}`);
  };
  await vi.waitFor(check, { timeout: TIMEOUT_MS, interval: 20 });
}
