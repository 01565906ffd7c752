/** Runs simulated SDK processes as an orchestrator does: it restarts a process that ends, and can replace a process. */
import { isQuorateError } from '../../../../client/index.ts';
import { Findings } from '../workload/findings.ts';
import { Tally } from '../workload/tally.ts';
import type { WorkloadDeps } from '../world/workload-deps.ts';
import { connectProcess } from './process-pool.ts';
import type { ProcessArgs } from './recipe-process.ts';

/** The code of a process. It must run until the process ends. */
export type Program = (pod: Pod) => Promise<void>;

const POLL_MS = 100;
const CONNECT_MS_MAX = 30_000;

export function sleep(clock: WorkloadDeps['clock'], ms: number): Promise<void> {
  return new Promise((resolve) => clock.setTimer(resolve, ms));
}

export class Pod {
  readonly args: ProcessArgs;
  readonly onEnd: (() => unknown)[] = [];
  isEnding = false;

  constructor(args: ProcessArgs) {
    this.args = args;
  }

  sleep(ms: number): Promise<void> {
    return sleep(this.args.process.clock, ms);
  }

  async end(isKilled: boolean): Promise<void> {
    this.isEnding = true;
    if (!isKilled) await this.args.client.close({ timeout: 2_000 });
    this.args.process.end();
    for (const listener of this.onEnd) listener();
  }
}

export class Deployment {
  readonly findings = new Findings();
  readonly tally = new Tally();
  /** The running pods, the oldest first. */
  readonly pods = new Map<Pod, Program>();
  /** When a program last failed because the cluster's feature level was too low. */
  unsupportedAt = -Infinity;
  readonly #deps: WorkloadDeps;
  #startingCount = 0;

  constructor(deps: WorkloadDeps) {
    this.#deps = deps;
  }

  get counts(): Readonly<Record<string, number>> {
    return { ...this.#deps.sdk.counts, ...this.tally.counts };
  }

  /** Resolves when the new pod has connected. */
  async start(program: Program): Promise<void> {
    const { findings, tally } = this;
    const deps = this.#deps;
    this.#startingCount += 1;
    const pod = new Pod(await connectProcess({ deps, findings, tally }, deps.random, false));
    this.#startingCount -= 1;
    this.pods.set(pod, program);
    void this.#run(pod, program);
  }

  async stop(pod: Pod, isKilled: boolean): Promise<void> {
    if (this.pods.delete(pod)) await pod.end(isKilled);
  }

  /** Ends the pod, and starts its program again without waiting for a graceful shutdown. */
  restart(pod: Pod, isKilled: boolean): void {
    const program = this.pods.get(pod);
    if (program === undefined) return;
    void this.stop(pod, isKilled);
    void this.start(program);
  }

  /** Restarts the pods that may know only removed members. */
  async recover(): Promise<void> {
    const deps = this.#deps;
    await this.expectWithin(CONNECT_MS_MAX, 'progress-error', () => undefined);
    for (const pod of [...this.pods.keys()]) {
      const { addresses } = pod.args.process;
      if (!deps.targets().every(({ id }) => addresses.includes(deps.sdk.addressOf(id)))) this.restart(pod, true);
    }
  }

  /** Waits until all pods have connected and `problemOf` returns undefined. Reports the problem after `ms`. */
  async expectWithin(ms: number, check: string, problemOf: () => string | undefined): Promise<void> {
    const { clock } = this.#deps;
    const problem = (): string | undefined => (this.#startingCount > 0 ? 'a process cannot connect' : problemOf());
    const deadline = clock.now() + ms;
    for (let found = problem(); found !== undefined; found = problem()) {
      if (clock.now() >= deadline) return this.findings.add(check, `after ${ms} ms, ${found}`);
      await sleep(clock, POLL_MS);
    }
  }

  async stopAll(): Promise<void> {
    await Promise.all([...this.pods.keys()].map((pod) => this.stop(pod, false)));
  }

  /** Queues are UNSUPPORTED until all members have been connected at once. Any other end of a program is a fault. */
  async #run(pod: Pod, program: Program): Promise<void> {
    for (;;) {
      const error = await program(pod).catch((thrown: unknown) => thrown);
      if (pod.isEnding && (error === undefined || isQuorateError(error, 'CLOSED'))) return;
      if (!isQuorateError(error, 'UNSUPPORTED'))
        return this.findings.add('progress-error', `${pod.args.process.name}: ${String(error)}`);
      this.unsupportedAt = this.#deps.clock.now();
      await pod.sleep(1_000);
    }
  }
}
