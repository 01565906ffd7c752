/** Runs the steps of the workflows, and checks that no two workflows observe that they hold the lock at the same time. */
import type { Client, Grant } from '../../../../client/index.ts';
import type { Random } from '../../../../server/lib/random.ts';
import type { TestCluster, TestProcess } from '../../../../testing/index.ts';
import { chance, pick, streamOf } from '../../../../testing/virtual/draws.ts';
import { codeOfError } from '../../../harness/error-codes.ts';
import type { Product } from '../product.ts';
import { type Finding, isHeld } from '../world.ts';
import type { Plan } from './plan.ts';

const NAME = 'order';
const STEP_MS = [100, 500, 2_000] as const;
const LAST_STEP_PROBABILITY = 0.15;
/** The codes of faults, of a lock that ended before its call returned, and of a second request of one owner. */
const EXPECTED_CODES = ['DEADLINE_EXCEEDED', 'UNAVAILABLE', 'OUTCOME_UNKNOWN', 'GRANT_LOST', 'GRANT_OWNED'];

interface Workflow {
  readonly owner: string;
  /** For each step that has acquired or extended the lock, whether its result still promises the lock. */
  readonly promises: (() => boolean)[];
}

export class Workflows {
  readonly findings: Finding[] = [];
  /** The time of each step that has got the lock. */
  readonly steps: number[] = [];
  hasFaults = true;
  readonly #product: Product;
  readonly #plan: Plan;
  readonly #cluster: TestCluster;
  /** The unfinished workflows. An owner ID is not used again after its release. */
  readonly #running: Workflow[];
  readonly #killed = new Set<string>();
  #started = 0;

  constructor(product: Product, plan: Plan, cluster: TestCluster) {
    this.#product = product;
    this.#plan = plan;
    this.#cluster = cluster;
    this.#running = Array.from({ length: plan.workflows }, () => this.#newWorkflow());
  }

  /** Starts a process that runs steps of random workflows until the cluster closes. */
  spawn(name: string): void {
    const random = streamOf(this.#plan.seed, name);
    this.#cluster.spawn(name, async (client, process) => {
      for (;;) {
        await process.sleep(pick(random, STEP_MS));
        await this.#step(name, client, process, random).catch((error: unknown) => {
          if (!EXPECTED_CODES.includes(codeOfError(error)))
            this.report(`unexpected-error:${codeOfError(error)}`, String(error));
        });
      }
    });
  }

  kill(name: string): void {
    this.#killed.add(name);
    this.#cluster.kill(name);
  }

  report(check: string, detail: string): void {
    this.#cluster.note(`VIOLATION ${check} ${detail}`);
    if (!this.findings.some((finding) => finding.check === check))
      this.findings.push({ check, service: undefined, detail });
  }

  async #step(name: string, client: Client, process: TestProcess, random: Random): Promise<void> {
    const { duration, timeout } = this.#plan;
    const workflow = pick(random, this.#running);
    const { owner } = workflow;
    let grant = await this.#acquire(name, client, owner, random);
    if (grant === null && chance(random, 0.3)) grant = await client.mutex(NAME).attach({ owner, duration, timeout });
    const sentAt = this.#cluster.now;
    if (grant === null && !(await this.#product.extendLock(client, NAME, { owner, duration, timeout }))) return;
    if (this.#running.includes(workflow)) {
      const isPromised = (): boolean =>
        grant === null ? this.#cluster.now < sentAt + duration : !this.#killed.has(name) && isHeld({ owner: grant });
      this.#hold(
        workflow,
        isPromised,
        `${name} ${grant === null ? 'extends' : 'has a handle of'} the lock as ${owner}`,
      );
      await process.sleep(pick(random, STEP_MS));
      if (!chance(random, LAST_STEP_PROBABILITY)) return;
    }
    const place = this.#running.indexOf(workflow);
    if (place >= 0) this.#running[place] = this.#newWorkflow();
    this.#cluster.note(`${name} releases the lock as ${owner}`);
    if (grant !== null && chance(random, 0.5)) await grant.release({ timeout });
    else await this.#product.releaseLock(client, NAME, { owner, timeout });
  }

  /** Resolves with null if the lock is taken, possibly by `owner`. */
  #acquire(name: string, client: Client, owner: string, random: Random): Promise<Grant | null> {
    const { duration, timeout, lockDelay, lostReplies } = this.#plan;
    if (this.hasFaults && chance(random, lostReplies))
      this.#cluster.dropNextReply(name, { isolateFor: timeout + 1 + random.below(4_000) });
    const options = { owner, duration, timeout, lockDelay };
    const mutex = client.mutex(NAME);
    return (chance(random, 0.3) ? mutex.acquire(options) : mutex.tryAcquire(options)).catch((error: unknown) => {
      if (codeOfError(error) === 'GRANT_OWNED') return null;
      throw error;
    });
  }

  #hold(workflow: Workflow, isPromised: () => boolean, event: string): void {
    this.#cluster.note(event);
    this.steps.push(this.#cluster.now);
    workflow.promises.push(isPromised);
    const holders = this.#running.filter(({ promises }) => promises.some((isValid) => isValid()));
    if (holders.length > 1) this.report('two-holders', holders.map(({ owner }) => owner).join(' and '));
  }

  #newWorkflow(): Workflow {
    this.#started += 1;
    return { owner: `workflow-${this.#started}`, promises: [] };
  }
}
