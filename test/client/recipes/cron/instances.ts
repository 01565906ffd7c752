/** Runs cron instances, each with its own wall clock, on a virtual-time cluster, and records their job starts. */
import { expect } from 'vitest';
import type { Client, CronJob, CronOptions, CronRun, IntervalCronOptions, Schedule } from '../../../../client/index.ts';
import type { TestCluster } from '../../../../testing/index.ts';
import { startCluster } from '../../fixture.ts';
import { advanceExactly, connectCustom, type CustomClientOptions } from '../../fixture-internals.ts';

export interface Start {
  readonly by: string;
  readonly slot: string;
  readonly attempt: number;
  readonly token: number;
  /** The start time on the cluster's clock. */
  readonly at: number;
}

export interface Instance {
  readonly client: Client;
  readonly schedule: Schedule;
  /** The name by which faults of the cluster address the instance. */
  readonly name: string;
}

export class Instances {
  readonly starts: Start[] = [];
  readonly warnings: string[] = [];
  #runner: Client | undefined;
  readonly cluster: TestCluster;

  private constructor(cluster: TestCluster) {
    this.cluster = cluster;
  }

  static async create(members: 1 | 3 = 3): Promise<Instances> {
    return new Instances(await startCluster({ members }));
  }

  async start(
    by: string,
    options: Partial<CronOptions> | IntervalCronOptions = {},
    job: CronJob = () => undefined,
    custom?: CustomClientOptions,
  ): Promise<Instance> {
    const { cluster, warnings } = this;
    const logger = { debug() {}, info() {}, warn: (message: string) => warnings.push(`${by}: ${message}`), error() {} };
    const client = await (custom ? connectCustom(cluster, by, { logger, ...custom }) : cluster.connect(by, { logger }));
    const noted = (run: CronRun): unknown => {
      const { attempt, token } = run;
      this.starts.push({ by, slot: timeOf(run.scheduledAt), attempt, token, at: cluster.now });
      this.#runner = client;
      return job(run);
    };
    const complete = 'every' in options ? options : { rule: '* * * * * *', timezone: 'UTC', ...options };
    const schedule = await client.cron('job', complete, noted);
    return { client, schedule, name: by };
  }

  /** Advances the virtual clock to `seconds` after its start. */
  async until(seconds: number): Promise<void> {
    const { now } = this.cluster;
    const left = seconds * 1_000 - now;
    if (left < 0) throw new Error(`it is ${now} already`);
    await advanceExactly(this.cluster, left);
  }

  /** Sleeps in the process of the instance that started the latest run. Call it at the start of a job. */
  sleep(ms: number): Promise<void> {
    return this.cluster.processOf(this.#runner ?? expect.unreachable()).sleep(ms);
  }

  get slots(): readonly string[] {
    return this.starts.map(({ slot }) => slot);
  }
}

/** Returns the time of day as HH:MM:SS. The date is omitted because virtual time starts in 1970. */
export const timeOf = (date: Date): string => date.toISOString().slice(11, 19);
