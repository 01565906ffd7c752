/** Quorate's workers, which run jobs and own partitions through an outage. */
import { once } from 'node:events';
import type { Client, Partition, Queue, WorkerOptions } from 'quorate';
import { z } from 'zod';
import { settleTimeoutMs, until } from '../../../harness/cluster.ts';

const WORKERS = 4;
export const PARTITIONS = 16;
export const JOBS_PER_KIND = 8;
/** A job's callback returns in the outage within the TTL, in the outage after the TTL, or after the outage. */
export const JOB_KINDS = ['early', 'late', 'spanning'] as const;
type JobKind = (typeof JOB_KINDS)[number];
const JOBS = JOB_KINDS.length * JOBS_PER_KIND;

/** The count of a job kind is the number of jobs that started more than once. */
export interface WorkCounts extends Readonly<Record<JobKind, number>> {
  /** The partitions that another worker has started, even briefly. */
  readonly moved: number;
  /** The partitions whose callback was stopped, including those that moved. */
  readonly interrupted: number;
}

interface Ownership {
  readonly worker: number;
  readonly partition: Partition;
}

export class Workers {
  readonly #clients: Client[] = [];
  readonly #ends = {
    early: Promise.withResolvers<void>(),
    late: Promise.withResolvers<void>(),
    spanning: Promise.withResolvers<void>(),
  };
  readonly #started = new Set<string>();
  readonly #repeated = new Map<string, JobKind>();
  readonly #failures: unknown[] = [];
  #before: readonly Ownership[] = [];
  #since: Ownership[] = [];

  /** Resolves when all jobs are running and the partitions are balanced. */
  async start(open: () => Promise<Client>, options: WorkerOptions): Promise<void> {
    for (let worker = 0; worker < WORKERS; worker += 1) {
      const client = await open();
      this.#clients.push(client);
      const own = async (partition: Partition): Promise<void> => {
        this.#since.push({ worker, partition });
        await once(partition.signal, 'abort');
      };
      Promise.all([
        // Every worker has free slots, so that it takes any job that returns to the queue.
        queueOf(client).process((job) => this.#run(job.id, job.value), { ...options, concurrency: JOBS }),
        client.partitions('partitions', { count: PARTITIONS }).run(own, options),
      ]).catch((error: unknown) => this.#failures.push(error));
    }
    for (const client of this.#clients)
      for (const kind of JOB_KINDS)
        for (let job = 0; job < JOBS_PER_KIND / WORKERS; job += 1) await queueOf(client).add(kind);
    await this.#until('all jobs to start', async () => this.#started.size === JOBS);
    await this.#untilBalanced();
    [this.#before, this.#since] = [this.#running(), []];
  }

  /** Lets the callbacks of these jobs return. */
  finish(kind: JobKind): void {
    this.#ends[kind].resolve();
  }

  async count(): Promise<WorkCounts> {
    await this.#until('an empty queue', async () => {
      const { ready, delayed, active, dead } = await queueOf(this.#clients[0] as Client).stats();
      return ready + delayed + active + dead === 0;
    });
    await this.#untilBalanced();
    const repeats = (kind: JobKind): number => [...this.#repeated.values()].filter((each) => each === kind).length;
    const hasMoved = (old: Ownership): boolean =>
      this.#since.some(({ worker, partition }) => partition.index === old.partition.index && worker !== old.worker);
    return {
      early: repeats('early'),
      late: repeats('late'),
      spanning: repeats('spanning'),
      moved: this.#before.filter(hasMoved).length,
      interrupted: this.#before.filter(({ partition }) => partition.signal.aborted).length,
    };
  }

  async close(): Promise<void> {
    await Promise.all(this.#clients.map((client) => client.close({ timeout: 0 })));
  }

  #run(id: string, kind: JobKind): Promise<void> {
    if (this.#started.has(id)) this.#repeated.set(id, kind);
    this.#started.add(id);
    return this.#ends[kind].promise;
  }

  #running(): readonly Ownership[] {
    return [...this.#before, ...this.#since].filter(({ partition }) => !partition.signal.aborted);
  }

  #untilBalanced(): Promise<void> {
    const shareOf = (worker: number): number => this.#running().filter((each) => each.worker === worker).length;
    return this.#until('balanced partitions', async () =>
      this.#clients.every((_, worker) => shareOf(worker) === PARTITIONS / WORKERS),
    );
  }

  async #until(what: string, isDone: () => Promise<boolean>): Promise<void> {
    await until(what, settleTimeoutMs, async () => {
      if (this.#failures.length > 0) throw new Error(`a worker has ended: ${String(this.#failures[0])}`);
      return (await isDone()) || undefined;
    });
  }
}

function queueOf(client: Client): Queue<JobKind, JobKind> {
  return client.queue('jobs', { value: z.enum(JOB_KINDS) });
}
