/**
 * The workload of the data recipes. SDK processes add, take IDs and permits, run functions once and mirror a prefix, and
 * are replaced by new ones from time to time. recipe-checks.ts compares what they saw with the committed log.
 */
import { type Random, seededRandom } from '../../../server/lib/random.js';
import { MIRROR_SEEDS_FROM } from '../plan/draw-recipes.js';
import type { Plan } from '../plan/plan-types.js';
import { between, chance, pick, pickSome } from '../workload/draw.js';
import { Findings } from '../workload/findings.js';
import { connectSdk } from '../workload/sdk-connect.js';
import { Tally } from '../workload/tally.js';
import type { Finding, MakeWorkload, Workload, WorkloadPorts } from '../world/workload-ports.js';
import { RecipeChecks } from './recipe-checks.js';
import { ACTIONS, type Mix, RecipeProcess } from './recipe-process.js';

export const makeRecipeWorkload: MakeWorkload = (plan, ports) => new RecipeWorkload(plan, ports);

class RecipeWorkload implements Workload {
  readonly #plan: Plan;
  readonly #ports: WorkloadPorts;
  readonly #findings = new Findings();
  readonly #tally = new Tally();
  readonly #mix: Mix;
  readonly #checks: RecipeChecks;
  /** The running process of each client. */
  readonly #processes = new Set<RecipeProcess>();
  readonly #starting = new Set<Promise<unknown>>();
  #isQuiet = false;

  constructor(plan: Plan, ports: WorkloadPorts) {
    const { random } = ports;
    this.#plan = plan;
    this.#ports = ports;
    this.#mix = {
      actions: pickSome(random, ACTIONS, between(random, 3, ACTIONS.length)),
      thinkMs: pick(random, [200, 400, 800]),
      timeoutsMs: pickSome(random, [200, 1_000, 5_000, Infinity], 2),
      lifeMs: pick(random, [5_000, 15_000, 60_000]),
      rate: { limit: pick(random, [3, 10, 300]), window: pick(random, [300, 1_000, 2_000]) },
      ...(plan.seed >= MIRROR_SEEDS_FROM && { actions: ['mirror'], thinkMs: 100 }),
    };
    this.#checks = new RecipeChecks(plan, ports, this.#findings, this.#mix.rate);
  }

  get counts(): Readonly<Record<string, number>> {
    return { ...this.#ports.sdk.counts, ...this.#tally.counts };
  }

  start(): void {
    for (let client = 0; client < (this.#plan.recipeClients ?? 0); client += 1) {
      this.#replace(seededRandom(this.#ports.random.below(2 ** 32)));
    }
  }

  quiet(): void {
    this.#isQuiet = true;
    for (const process of this.#processes) process.quiet();
  }

  /** A new process must complete every action, and all mirrors must catch up with its last write. */
  async proveLive(): Promise<void> {
    await Promise.all(this.#starting);
    const prover = await this.#begin(this.#ports.random);
    const revision = await prover.proveLive();
    // An older process may know only members that are gone.
    const reachable = [...this.#processes].filter((process) => process.knowsAll(this.#ports.targets()));
    await Promise.all(reachable.map((process) => process.catchUp(revision)));
    await Promise.all([...this.#processes].map((process) => process.end(false)));
  }

  async judge(): Promise<readonly Finding[]> {
    this.#checks.judge();
    return this.#findings.all;
  }

  /** Starts a process, and the next one when its life ends. */
  #replace(random: Random): void {
    const starting = this.#begin(random).then((process) => {
      this.#starting.delete(starting);
      if (this.#isQuiet) return;
      process.start();
      this.#ports.clock.setTimer(
        () => {
          if (this.#isQuiet) return;
          this.#processes.delete(process);
          void process.end(chance(random, 50));
          this.#replace(random);
        },
        random.below(2 * this.#mix.lifeMs),
      );
    });
    this.#starting.add(starting);
  }

  async #begin(random: Random): Promise<RecipeProcess> {
    const [ports, findings] = [this.#ports, this.#findings];
    const log = (message: string): void => ports.trace(`a recipe client logs: ${message}`);
    const connected = await connectSdk({
      ports,
      findings,
      process: { isDriftBounded: true, wallAheadMs: pick(random, [0, 700, -700, 86_400_000]) },
      optionsOf: () => ({ logger: { debug: log, info: log, warn: log, error: log } }),
    });
    const shared = { ports, findings, tally: this.#tally, checks: this.#checks, mix: this.#mix };
    const process = new RecipeProcess({ ...shared, ...connected, random: seededRandom(random.below(2 ** 32)) });
    this.#processes.add(process);
    return process;
  }
}
