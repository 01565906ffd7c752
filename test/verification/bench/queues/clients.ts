/** One producer process and three consumer processes of a system. Each measurement uses a new queue. */
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { monotonicMs } from '../../../harness/monotonic.ts';
import { RemoteProcess } from '../../../harness/remote-process.ts';
import { cpuMicrosOf, invalidResult } from '../lineup.ts';
import { CALLERS } from '../recipes.ts';
import type { ClientRequest, Consumed, Library, Start } from './client-process.ts';
import { type DueTimes, measureDueTime, type ScheduleLoad } from './schedules.ts';

export const CONSUMERS = 3;
const DRAIN_TIMEOUT_MS = 120_000;
const POLL_MS_MAX = 100;

export interface Server {
  readonly endpoint: string;
  /** Absent for PostgreSQL, which starts a process for each connection. */
  readonly pids?: readonly number[];
}

export interface Measured {
  readonly perSecond: number;
  /** CPU time of all consumers per job. */
  readonly consumerMicros?: number;
  /** CPU time of all servers per job. */
  readonly serverMicros?: number;
}

type Client = RemoteProcess<ClientRequest>;

let queueCount = 0;

export class Clients {
  readonly #library: Library;
  readonly #server: Server;
  readonly #producer: Client;
  readonly #consumers: readonly Client[];

  constructor(library: Library, server: Server, nodeArgs: readonly string[]) {
    const start = (): Client => new RemoteProcess(join(import.meta.dirname, 'client-process.ts'), nodeArgs);
    this.#library = library;
    this.#server = server;
    this.#producer = start();
    this.#consumers = Array.from({ length: CONSUMERS }, start);
  }

  /** Returns the PIDs, the producer first. The processes connect in sequence, because the first creates the tables. */
  async connect(): Promise<number[]> {
    const request = { kind: 'connect', library: this.#library, endpoint: this.#server.endpoint } as const;
    const pids = [];
    for (const client of [this.#producer, ...this.#consumers]) pids.push(await client.call<number>(request));
    return pids;
  }

  /** Adds a backlog, and measures from the consumers' start until the server has stored the last acknowledgement. */
  async drain(jobs: number, groups: number): Promise<Measured> {
    await this.#openQueue([this.#producer, ...this.#consumers]);
    await this.#producer.call({ kind: 'fill', jobs, groups });
    return this.#measureJobs(jobs, groups, () => this.#callConsumers({ kind: 'consume' }));
  }

  /** Opens the producer's connections for `commit`. */
  async connectDatabase(database: string): Promise<void> {
    await this.#producer.call({ kind: 'connect-database', database });
  }

  /** Measures from the first transaction until the server has stored the last acknowledgement. */
  async commit(jobs: number, groups: number): Promise<Measured> {
    await this.#openQueue([this.#producer, ...this.#consumers]);
    await this.#callConsumers({ kind: 'consume' });
    return this.#measureJobs(jobs, groups, () => this.#producer.call({ kind: 'commit', jobs, groups }));
  }

  async #measureJobs(jobs: number, groups: number, start: () => Promise<unknown>): Promise<Measured> {
    const { pids = [] } = this.#server;
    const serverMicrosBefore = await cpuMicrosOf({ pids });
    const startedAt = monotonicMs();
    await start();
    await this.#untilStarted(jobs, startedAt);
    const drainedAt = await this.#producer.call<number>({ kind: 'until-drained' });
    const serverMicros = (await cpuMicrosOf({ pids })) - serverMicrosBefore;
    const consumed = await this.#callConsumers<Consumed>({ kind: 'stop' });
    const starts = consumed.flatMap((one) => one.starts);
    this.#verify(starts, jobs, groups);
    return {
      perSecond: jobs / ((drainedAt - startedAt) / 1_000),
      consumerMicros: sum(consumed.map(({ cpuMicros }) => cpuMicros)) / jobs,
      ...(pids.length > 0 && { serverMicros: serverMicros / jobs }),
    };
  }

  async add(seconds: number, groups: number): Promise<Measured> {
    await this.#openQueue([this.#producer]);
    return { perSecond: await this.#producer.call<number>({ kind: 'add', seconds, callers: CALLERS, groups }) };
  }

  /** Returns the time in ms from `add` to the start of each of `jobs` lone jobs. */
  async latencies(jobs: number, groups: number): Promise<number[]> {
    await this.#openQueue([this.#producer]);
    return this.#producer.call({ kind: 'latency', jobs, groups });
  }

  /** Only for Quorate. The consumers run the jobs while one of them adds the others. */
  async dueTime(load: ScheduleLoad): Promise<DueTimes> {
    const name = await this.#openQueue([this.#producer, ...this.#consumers]);
    await this.#callConsumers({ kind: 'consume' });
    const times = await measureDueTime(this.#server.endpoint, name, load);
    await this.#producer.call({ kind: 'until-drained' });
    const starts = (await this.#callConsumers<Consumed>({ kind: 'stop' })).flatMap((one) => one.starts);
    this.#verify(starts, load.schedules, 0);
    return times;
  }

  end(): void {
    for (const client of [this.#producer, ...this.#consumers]) client.end();
  }

  async #openQueue(clients: readonly Client[]): Promise<string> {
    queueCount += 1;
    const name = `bench${queueCount}`;
    for (const client of clients) await client.call({ kind: 'open', name });
    return name;
  }

  #callConsumers<T>(request: ClientRequest): Promise<T[]> {
    return Promise.all(this.#consumers.map((consumer) => consumer.call<T>(request)));
  }

  /** Polls the consumers. The pause is half of the estimated remaining time, so that polling is both cheap and precise. */
  async #untilStarted(jobs: number, startedAt: number): Promise<void> {
    for (;;) {
      const started = sum(await this.#callConsumers<number>({ kind: 'count' }));
      if (started >= jobs) return;
      const elapsedMs = monotonicMs() - startedAt;
      if (elapsedMs > DRAIN_TIMEOUT_MS) throw invalidResult(this.#library, `only ${started} of ${jobs} jobs started`);
      const remainingMs = (elapsedMs * (jobs - started)) / Math.max(1, started);
      await delay(Math.min(POLL_MS_MAX, remainingMs / 2));
    }
  }

  /** Throws unless each job started once, and after the previous job of its group. */
  #verify(starts: readonly Start[], jobs: number, groups: number): void {
    const startTimes = new Map(starts.map(({ index, at }) => [index, at]));
    if (starts.length !== jobs || startTimes.size !== jobs) {
      throw invalidResult(this.#library, `${startTimes.size} of ${jobs} jobs started, ${starts.length} times in all`);
    }
    if (groups === 0) return;
    const early = starts.find(({ index, at }) => index >= groups && at < (startTimes.get(index - groups) as number));
    if (early !== undefined) throw invalidResult(this.#library, `job ${early.index} overtook a job of its group`);
  }
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}
