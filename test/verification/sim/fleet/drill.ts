/** A fleet drill: many clients lose their connections together, and the members limit the rate of new ones. */
import { between } from '../../../../testing/virtual/draws.ts';
import { drawFleet, type FleetScenario } from '../plan/draw-fleet.ts';
import { Tally } from '../workload/tally.ts';
import type { Finding, SdkProcess, Workload, WorkloadDeps } from '../world/workload-deps.ts';
import type { World } from '../world/world.ts';
import { type Application, connectClient, KEY, startApplication } from './application.ts';
import { FleetConnection } from './connection.ts';
import { injectFault } from './faults.ts';
import { type Limits, limitsOf } from './limits.ts';
import { BALANCER, Listeners } from './listeners.ts';

const SAMPLE_MS = 50;
/** The range covers a renewal interval, so that the fault can occur at any point of it. */
const WARM_UP_MS = { from: 2_000, to: 5_500 } as const;
/** Longer than the default TTL, even if a new leader restarts it. */
const SETTLE_MS = 12_000;

export class FleetDrill implements Workload {
  readonly #world: World;
  readonly #deps: WorkloadDeps;
  readonly #scenario: FleetScenario;
  readonly #listeners: Listeners;
  readonly #processes: SdkProcess[] = [];
  readonly #apps: Application[] = [];
  readonly #tally = new Tally();

  constructor(world: World, deps: WorkloadDeps) {
    this.#world = world;
    this.#deps = deps;
    this.#scenario = drawFleet(world.plan.seed);
    this.#listeners = new Listeners(world, this.#scenario.route === 'one address');
    world.checks.grants.isEnabled = false;
  }

  get counts(): Readonly<Record<string, number>> {
    return this.#tally.counts;
  }

  /** Takes the place of the fault phase. */
  async run(): Promise<void> {
    const [world, deps, scenario] = [this.#world, this.#deps, this.#scenario];
    await this.#untilLeader();
    const starts = Array.from({ length: scenario.clients }, () => startApplication(this.#beginLimited(), deps));
    this.#apps.push(...(await Promise.all(starts)));
    await world.sleep(between(deps.random, WARM_UP_MS.from, WARM_UP_MS.to));

    deps.trace(`the fault begins: ${JSON.stringify(scenario)}`);
    this.#listeners.handshakeMs = 1_000 / scenario.rate;
    this.#listeners.accepted = 0;
    await injectFault(world, this.#listeners, scenario);
    const faultMs = world.time.nowMs;
    await this.#untilLeader();
    // The writer needs no handshake.
    await (await connectClient(this.#begin(), deps)).kv.put(KEY, '');
    await this.#checkRecovery(limitsOf(scenario, world.time.nowMs - faultMs));
  }

  start(): void {}

  quiet(): void {
    for (const process of this.#processes) process.end();
  }

  async proveLive(): Promise<void> {}

  async judge(): Promise<readonly Finding[]> {
    return [];
  }

  async #checkRecovery({ recoveryMs, connections, allConnections, keepsLocks }: Limits): Promise<void> {
    await this.#world.until(() => this.#apps.every(({ hasEvent }) => hasEvent), recoveryMs, SAMPLE_MS);
    this.#checkNone('watch', `watches are not back after ${Math.round(recoveryMs)} ms`, ({ hasEvent }) => !hasEvent);
    this.#checkConnections('connections', connections);
    await this.#world.sleep(SETTLE_MS);
    if (keepsLocks) {
      this.#tally.add('fleet drills that must keep their locks');
      this.#checkNone('lock', 'locks are not held', ({ lock }) => lock.state !== 'held');
    }
    this.#checkConnections('settled', allConnections);
    this.#checkNone('settled', 'clients are not connected', ({ client }) => client.state !== 'connected');
  }

  #checkNone(check: string, problem: string, hasProblem: (app: Application) => boolean): void {
    const { length } = this.#apps.filter(hasProblem);
    if (length > 0) this.#report(check, `${length} ${problem}`);
  }

  #checkConnections(check: string, max: number): void {
    const mean = this.#listeners.accepted / this.#apps.length;
    if (mean > max) this.#report(check, `${mean.toFixed(1)} connections per client exceed the limit of ${max}`);
  }

  #report(check: string, message: string): void {
    this.#world.report(`fleet-${check}`, `${message}, in ${JSON.stringify(this.#scenario)}`);
  }

  async #untilLeader(): Promise<void> {
    await this.#world.until(() => this.#world.leader !== undefined, 20 * this.#world.plan.electionMs);
  }

  #begin(): SdkProcess {
    const process = this.#deps.sdk.begin({ isDriftBounded: true });
    this.#processes.push(process);
    return process;
  }

  /** Starts a process whose connections pass the handshake queues. */
  #beginLimited(): SdkProcess {
    const process = this.#begin();
    return {
      ...process,
      addresses: this.#scenario.route === 'one address' ? [BALANCER] : process.addresses,
      transport: {
        isSingleCluster: true,
        connect: (address) => new FleetConnection(address, process, this.#listeners),
      },
    };
  }
}
