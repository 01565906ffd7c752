/** Keeps the plan's number of SDK processes running, and closes or kills each of them after a random life. */
import { type Random, seededRandom } from '../../../../server/lib/random.ts';
import { chance, pick } from '../workload/draw.ts';
import { Findings } from '../workload/findings.ts';
import { connectSdk } from '../workload/sdk-connect.ts';
import { Tally } from '../workload/tally.ts';
import type { WorkloadDeps } from '../world/workload-deps.ts';
import type { ProcessArgs } from './recipe-process.ts';

export interface Process {
  start(): void;
  quiet(): void;
  end(isKilled: boolean): Promise<void>;
}

export class ProcessPool<One extends Process> {
  readonly findings = new Findings();
  /** The running processes, each with the addresses that it knows. */
  readonly running = new Map<One, readonly string[]>();
  readonly #tally = new Tally();
  readonly #deps: WorkloadDeps;
  readonly #make: (args: ProcessArgs) => One;
  readonly #hasTrueWallClocks: boolean;
  readonly #starting = new Set<Promise<unknown>>();
  #isQuiet = false;

  /** Without `hasTrueWallClocks`, a process's wall clock runs at the rate of its monotonic clock. */
  constructor(deps: WorkloadDeps, make: (args: ProcessArgs) => One, hasTrueWallClocks = true) {
    this.#hasTrueWallClocks = hasTrueWallClocks;
    this.#deps = deps;
    this.#make = make;
  }

  get counts(): Readonly<Record<string, number>> {
    return { ...this.#deps.sdk.counts, ...this.#tally.counts };
  }

  /** `lifeMs` is the mean time until a process is replaced. */
  start(size: number, lifeMs: number): void {
    for (let count = 0; count < size; count += 1) this.#replace(seededRandom(this.#deps.random.below(2 ** 32)), lifeMs);
  }

  quiet(): void {
    this.#isQuiet = true;
    for (const process of this.running.keys()) process.quiet();
  }

  /** Connects one more process, which is not started. */
  async last(): Promise<One> {
    await Promise.all(this.#starting);
    return this.#begin(this.#deps.random);
  }

  /** An older process may know only members that are gone. */
  knowsAllMembers(process: One): boolean {
    const known = this.running.get(process) ?? [];
    return this.#deps.targets().every(({ id }) => known.includes(this.#deps.sdk.addressOf(id)));
  }

  async closeAll(): Promise<void> {
    await Promise.all([...this.running.keys()].map((process) => process.end(false)));
  }

  #replace(random: Random, lifeMs: number): void {
    const starting = this.#begin(random).then((process) => {
      this.#starting.delete(starting);
      if (this.#isQuiet) return;
      process.start();
      this.#deps.clock.setTimer(
        () => {
          if (this.#isQuiet) return;
          this.running.delete(process);
          void process.end(chance(random, 50));
          this.#replace(random, lifeMs);
        },
        random.below(2 * lifeMs),
      );
    });
    this.#starting.add(starting);
  }

  async #begin(random: Random): Promise<One> {
    const shared = { deps: this.#deps, findings: this.findings, tally: this.#tally };
    const args = await connectProcess(shared, random, this.#hasTrueWallClocks);
    const process = this.#make(args);
    this.running.set(process, args.process.addresses);
    return process;
  }
}

/** Starts a process whose client logs to the trace. */
export async function connectProcess(
  { deps, findings, tally }: Pick<ProcessArgs, 'deps' | 'findings' | 'tally'>,
  random: Random,
  hasTrueWallClock: boolean,
): Promise<ProcessArgs> {
  const log = (message: string): void => deps.trace(`a recipe client logs: ${message}`);
  const wallAheadMs = pick(random, [0, 700, -700, 86_400_000]);
  const connected = await connectSdk({
    deps,
    findings,
    process: { isDriftBounded: true, ...(hasTrueWallClock && { wallAheadMs }) },
    optionsOf: () => ({ logger: { debug: log, info: log, warn: log, error: log } }),
  });
  return { deps, findings, tally, ...connected, random: seededRandom(random.below(2 ** 32)) };
}
