/** The processes of a soak test. Their counters accumulate across restarts. */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { type ClusterMember, settleTimeoutMs, until } from '../../harness/cluster.ts';

export type Counts = Readonly<Record<string, number>>;

export interface Usage {
  readonly heapBytes: number;
  readonly rssBytes: number;
  readonly cpuSeconds: number;
}

export interface WorkerSample extends Usage {
  readonly counts: Counts;
  readonly failures: Counts;
}

export interface MemberSample extends Usage {
  readonly diskBytes: number;
}

export function sumCounts(all: readonly Counts[]): Counts {
  const sum: Record<string, number> = {};
  for (const [name, count] of all.flatMap((counts) => Object.entries(counts))) sum[name] = (sum[name] ?? 0) + count;
  return sum;
}

export class Worker {
  #child: ChildProcess | undefined;
  #earlier = { counts: {} as Counts, failures: {} as Counts, cpuSeconds: 0 };
  private readonly script: string;
  private readonly env: Readonly<Record<string, string>>;

  constructor(script: string, env: Readonly<Record<string, string>>) {
    this.script = script;
    this.env = env;
  }

  async start(): Promise<void> {
    this.#child = fork(this.script, { env: this.env, execArgv: ['--expose-gc', '--max-old-space-size=128'] });
    await this.#reply();
  }

  async sample(): Promise<WorkerSample> {
    this.#child?.send('sample', () => undefined);
    const sample = (await this.#reply()) as WorkerSample;
    const { counts, failures, cpuSeconds } = this.#earlier;
    return {
      ...sample,
      counts: sumCounts([counts, sample.counts]),
      failures: sumCounts([failures, sample.failures]),
      cpuSeconds: cpuSeconds + sample.cpuSeconds,
    };
  }

  async restart(signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    this.#earlier = await this.sample();
    await this.stop(signal);
    await this.start();
  }

  async stop(signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    const child = this.#child;
    if (child?.kill(signal) === true) await once(child, 'exit', { signal: AbortSignal.timeout(settleTimeoutMs) });
  }

  #reply(): Promise<unknown> {
    const child = this.#child;
    return new Promise((resolve, reject) => {
      const ended = (): void => reject(new Error(`a worker ended with ${child?.exitCode ?? child?.signalCode}`));
      if (child?.connected !== true) return ended();
      const timedOut = (): void => reject(new Error(`a worker has not responded for ${settleTimeoutMs} ms`));
      const timer = setTimeout(timedOut, settleTimeoutMs).unref();
      child.once('exit', ended).once('message', (message) => {
        clearTimeout(timer);
        child.off('exit', ended);
        resolve(message);
      });
    });
  }
}

export class Member {
  #earlierCpuSeconds = 0;
  private readonly member: ClusterMember;

  constructor(member: ClusterMember) {
    this.member = member;
  }

  get name(): string {
    return this.member.name;
  }

  async metrics(): Promise<string> {
    return (await fetch(`http://${this.member.spec.endpoint}/metrics`)).text();
  }

  /** Rejects if the member has ended by itself. */
  async sample(): Promise<MemberSample> {
    const { member } = this;
    if (!member.isRunning) throw new Error(`${member.name} ended with ${JSON.stringify(member.process.exit())}`);
    const page = await this.metrics();
    const metric = (name: string): number => Number(new RegExp(`^${name} (\\S+)`, 'm').exec(page)?.[1]);
    return {
      heapBytes: metric('quorate_heap_kept_bytes'),
      rssBytes: metric('process_resident_memory_bytes'),
      cpuSeconds: this.#earlierCpuSeconds + metric('process_cpu_seconds_total'),
      diskBytes: await bytesIn(member.spec.dataDir),
    };
  }

  /** Returns the milliseconds from the start of the new process until it has loaded its data and knows the leader. */
  async restart(signal: 'SIGTERM' | 'SIGKILL'): Promise<number> {
    const { member } = this;
    this.#earlierCpuSeconds = (await this.sample()).cpuSeconds;
    member.process.signal(signal);
    await member.exited();
    const startedAt = performance.now();
    await member.start();
    await until(`${member.name} to restart`, settleTimeoutMs, async () => {
      const response = await fetch(`http://${member.spec.endpoint}/readyz`).catch(() => undefined);
      await response?.arrayBuffer();
      return response?.ok === true ? true : undefined;
    });
    return performance.now() - startedAt;
  }
}

/** The storage engine deletes files at any time, and those count as empty. */
async function bytesIn(folder: string): Promise<number> {
  const sizeOf = (file: string): Promise<number> =>
    stat(join(folder, file)).then(
      ({ size }) => size,
      () => 0,
    );
  const sizes = await Promise.all((await readdir(folder, { recursive: true })).map(sizeOf));
  return sizes.reduce((sum, size) => sum + size, 0);
}
