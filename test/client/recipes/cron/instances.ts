/** Runs cron instances, each with its own wall clock, on a virtual-time cluster, and records their job starts. */
import type { Client, ConnectOptions, CronJob, CronOptions, CronRun, Schedule } from '../../../../client/index.js';
import { loadParser } from '../../../../client/recipes/cron/rule-parser.js';
import { seededRandom } from '../../../../server/lib/random.js';
import type { Connection, Transport } from '../../../../client/transport/transport.js';
import type { Clock } from '../../../../server/lib/clock.js';
import type { ClockProcess } from '../../../server/node/virtual-clock.js';
import { SdkCluster } from '../../sdk-cluster.js';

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
  /** The simulated process, which can be paused as by SIGSTOP or killed without cleanup. */
  readonly process: ClockProcess;
}

export class Instances {
  /** A long heartbeat interval saves ticks, which cost most of the CPU time of these tests. */
  readonly cluster = new SdkCluster(3, { heartbeatMs: 250 });
  readonly starts: Start[] = [];
  readonly warnings: string[] = [];

  async startCluster(): Promise<void> {
    // Preload node-cron, because the import takes real time and the virtual clock would not wait for it.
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
      transport: pausableTransport(process, cluster.network),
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

  /** Advances the virtual clock to `seconds` after its start. */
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

/** Returns the time of day as HH:MM:SS. The date is omitted because virtual time starts in 1970. */
export const timeOf = (date: Date): string => date.toISOString().slice(11, 19);

function shifted(clock: Clock, aheadMs: number): Clock {
  return {
    now: () => clock.now(),
    wallTime: () => clock.wallTime() + aheadMs,
    setTimer: (callback, ms) => clock.setTimer(callback, ms),
    defer: (callback) => clock.defer(callback),
  };
}

/** Wraps a transport so that responses to a paused process are delivered only when it resumes. */
function pausableTransport(process: ClockProcess, transport: Transport): Transport {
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
