/** Instances that run a schedule on a cluster in virtual time, each with a wall clock of its own, and what their jobs did. */
import type { Client, ConnectOptions, CronJob, CronOptions, CronRun, Schedule } from '../../../client/index.js';
import { loadParser } from '../../../client/cron/rule-parser.js';
import { seededRandom } from '../../../server/lib/random.js';
import type { Connection, Transport } from '../../../client/transport/transport.js';
import type { Clock } from '../../../server/lib/clock.js';
import type { ClockProcess } from '../../server/node/virtual-clock.js';
import { SdkCluster } from '../sdk-cluster.js';

export interface Start {
  readonly by: string;
  readonly slot: string;
  readonly attempt: number;
  readonly token: number;
  /** By the clock of the cluster. */
  readonly at: number;
}

export interface Instance {
  readonly client: Client;
  readonly schedule: Schedule;
  /** Can be paused, as by SIGSTOP, and end without a word. */
  readonly process: ClockProcess;
}

export class Instances {
  readonly cluster = new SdkCluster(3);
  readonly starts: Start[] = [];
  readonly warnings: string[] = [];

  async startCluster(): Promise<void> {
    // Loading it takes real time, which virtual time does not wait for.
    await loadParser();
    await this.cluster.startAll();
  }

  async start(
    by: string,
    options: Partial<CronOptions> = {},
    job: CronJob = () => undefined,
    connect: ConnectOptions & { readonly aheadMs?: number } = {},
  ): Promise<Instance> {
    const { cluster, warnings } = this;
    const { aheadMs = 0, ...others } = connect;
    const process = cluster.clock.process();
    const client = await cluster.connect({
      name: by,
      clock: shifted(process, aheadMs),
      transport: heardBy(process, cluster.network),
      random: seededRandom(by.charCodeAt(0)),
      logger: { debug() {}, info() {}, warn: (message) => warnings.push(`${by}: ${message}`), error() {} },
      ...others,
    });
    const noted = (run: CronRun): unknown => {
      const { attempt, token } = run;
      this.starts.push({ by, slot: timeOf(run.scheduledAt), attempt, token, at: cluster.clock.now() });
      return job(run);
    };
    const schedule = await cluster.run(client.cron('job', { rule: '* * * * * *', timezone: 'UTC', ...options }, noted));
    return { client, schedule, process };
  }

  /** So many seconds after the beginning of time. */
  async until(seconds: number): Promise<void> {
    const { clock } = this.cluster;
    const left = seconds * 1_000 - clock.now();
    if (left < 0) throw new Error(`it is ${clock.now()} already`);
    await clock.advance(left);
  }

  get slots(): readonly string[] {
    return this.starts.map(({ slot }) => slot);
  }
}

/** Without the day: virtual time begins in 1970. */
export const timeOf = (date: Date): string => date.toISOString().slice(11, 19);

function shifted(clock: Clock, aheadMs: number): Clock {
  return {
    now: () => clock.now(),
    wallTime: () => clock.wallTime() + aheadMs,
    setTimer: (callback, ms) => clock.setTimer(callback, ms),
    defer: (callback) => clock.defer(callback),
  };
}

/** What a process that stands still is told waits until it goes on. */
function heardBy(process: ClockProcess, transport: Transport): Transport {
  return {
    connect(address): Connection {
      const connection = transport.connect(address);
      return {
        unary: (method, request, options, done) =>
          connection.unary(method, request, options, (status, answer) => process.run(() => done(status, answer))),
        stream: (method, metadata, handler) =>
          connection.stream(method, metadata, {
            onMessage: (bytes) => process.run(() => handler.onMessage(bytes)),
            onEnd: (status) => process.run(() => handler.onEnd(status)),
          }),
        close: () => connection.close(),
      };
    },
  };
}
