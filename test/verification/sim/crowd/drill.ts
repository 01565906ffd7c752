/** A crowd drill: early withdrawals from the queue of one lock race with its grants and with a fault. */
import { type Client, connect, type Grant, type QuorateError } from '../../../../client/index.ts';
import { silentLogger } from '../../../../client/lib/logger.ts';
import { between, pick, withSeededIds } from '../../../../testing/virtual/draws.ts';
import { type CrowdScenario, drawCrowd } from '../plan/draw-crowd.ts';
import { Tally } from '../workload/tally.ts';
import type { Finding, SdkProcess, Workload, WorkloadDeps } from '../world/workload-deps.ts';
import type { World } from '../world/world.ts';

const CLIENTS = 3;
const CALLS = 200;
/** The mean time between two calls, which is several times shorter than a turn. */
const GAP_MS = 5;
const HOLD_MS = 15;
const LINK_MS = 15;
const TIMEOUT_MS = 400;
/** Without a fault, at least this many callbacks end after half of the calls were made. There is time for about 15. */
const LATE_TURNS_MIN = 7;
const SETTLE_MS = 15_000;

export class CrowdDrill implements Workload {
  readonly #world: World;
  readonly #deps: WorkloadDeps;
  readonly #scenario: CrowdScenario;
  readonly #tally = new Tally();
  readonly #processes: SdkProcess[] = [];
  /** Reads the committed state of the locks. */
  #tokenOf: (attempt: string) => number | undefined = () => undefined;
  #requests = 0;
  #made = 0;
  #ended = 0;
  #lateTurns = 0;

  constructor(world: World, deps: WorkloadDeps) {
    this.#world = world;
    this.#deps = deps;
    this.#scenario = drawCrowd(world.plan.seed);
    world.checks.grants.isEnabled = false;
    world.checks.reference.follow(({ machine: { grants } }) => {
      this.#tokenOf = (attempt) => grants.find(attempt)?.token;
      this.#requests = grants.size;
    });
  }

  get counts(): Readonly<Record<string, number>> {
    return this.#tally.counts;
  }

  /** Takes the place of the fault phase. */
  async run(): Promise<void> {
    const world = this.#world;
    const { random } = this.#deps;
    const { fault, oldMembers } = this.#scenario;
    await world.until(() => world.leader !== undefined, 20 * world.plan.electionMs);
    const clients: Client[] = [];
    while (clients.length < CLIENTS) clients.push(await this.#connect(clients.length));
    for (const client of world.clients.all) client.slowMs = LINK_MS;
    const faultAt = Math.floor(between(random, CALLS / 3, (2 * CALLS) / 3));
    for (let call = 0; call < CALLS; call += 1) {
      if (call === faultAt) this.#inject();
      this.#made += 1;
      void this.#call(pick(random, clients), call);
      await world.sleep(between(random, 0, 2 * GAP_MS));
    }
    const isIdle = (): boolean => this.#ended === CALLS && this.#requests === 0;
    await world.until(isIdle, SETTLE_MS, 100);
    if (!isIdle()) this.#report('left', `${CALLS - this.#ended} calls and ${this.#requests} requests remain`);
    if (fault === 'none' && oldMembers === 0 && this.#lateTurns < LATE_TURNS_MIN)
      this.#report('goodput', `only ${this.#lateTurns} callbacks ended in the second half`);
  }

  start(): void {}

  quiet(): void {
    for (const process of this.#processes) process.end();
  }

  async proveLive(): Promise<void> {}

  async judge(): Promise<readonly Finding[]> {
    return [];
  }

  #report(check: string, message: string): void {
    this.#world.report(`crowd-${check}`, `${message}, in ${JSON.stringify(this.#scenario)}`);
  }

  #connect(index: number): Promise<Client> {
    const process = this.#deps.sdk.begin({ isDriftBounded: true });
    const { name, addresses, clock, transport, random } = process;
    this.#processes.push(process);
    const options = { name, clock, transport, random: withSeededIds(random), logger: silentLogger };
    return connect(this.#scenario.isSpread ? addresses[index % addresses.length] : addresses, options);
  }

  async #call(client: Client, call: number): Promise<void> {
    let state: 'waiting' | 'started' | 'rejected' = 'waiting';
    const body = async ({ attempt, token }: Grant): Promise<void> => {
      if (state === 'rejected') this.#report('outcome', `the callback of call ${call} started after its rejection`);
      state = 'started';
      await this.#world.sleep(HOLD_MS);
      if (this.#tokenOf(attempt) !== token) this.#report('held', `call ${call} lost its lock during its callback`);
      if (this.#made > CALLS / 2) this.#lateTurns += 1;
      this.#tally.add('crowd turns');
    };
    await this.#hold(client, call, body).catch(({ code, outcome, message }: QuorateError) => {
      if (state !== 'waiting' || code !== 'DEADLINE_EXCEEDED' || outcome !== 'notApplied')
        this.#report('outcome', `call ${call} failed in the state ${state}: ${message}`);
      state = 'rejected';
    });
    this.#ended += 1;
  }

  #hold(client: Client, call: number, body: (grant: Grant) => Promise<void>): Promise<void> {
    const { form } = this.#scenario;
    const options = { timeout: TIMEOUT_MS };
    if (form === 'semaphore') return client.semaphore('popular', { permits: 2 }).run(body, options);
    if (form === 'multiLock') return client.multiLock(['popular', `other ${call % 3}`]).run(body, options);
    const mode = form === 'shared lock' && call % 2 === 0 ? 'shared' : 'exclusive';
    return client.locks.request('popular', { ...options, mode }, body);
  }

  #inject(): void {
    const world = this.#world;
    const { leader } = world;
    const { fault } = this.#scenario;
    const { random } = this.#deps;
    if (leader === undefined) return;
    const ids = [...world.hosts.keys()];
    if (fault === 'leader crash') world.end(leader, undefined, 'is killed');
    if (fault === 'leader transfer') leader.process.run(() => void leader.running.node.handOver());
    if (fault === 'slow disks') for (const id of ids) world.conditions.delaySyncs(id, () => between(random, 0, 30));
    if (fault === 'broken streams')
      for (const stream of world.clients.all.flatMap(({ streams }) => [...streams])) stream.break();
  }
}
