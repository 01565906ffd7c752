/**
 * An overload drill: clients make calls at a fixed rate, which rises to a peak and falls again. Durations and the capacity
 * scale with the timeout of the calls, so that every run has a similar number of requests.
 */
import { between, pick } from '../../../../testing/virtual/draws.ts';
import { drawOverload, type Operation, OPERATIONS, type OverloadScenario } from '../plan/draw-overload.ts';
import { Tally } from '../workload/tally.ts';
import type { Finding, Workload, WorkloadDeps } from '../world/workload-deps.ts';
import type { World } from '../world/world.ts';
import { Application, type Call, REQUESTS, TTL_MS } from './application.ts';
import { limitCapacity } from './bottleneck.ts';
import { CallChecks } from './call-checks.ts';

/** The capacity of the cluster, and how often the clients start calls, per timeout. */
const PER_TIMEOUT = { requests: 120, ticks: 20, quietCalls: 3 } as const;
/** The lengths of the phases, in timeouts. The checks of progress measure `peak` and `after`. */
const PHASES = { before: 1, onset: 4, peak: 4, recovery: 3, after: 1 } as const;
/** The load outside the peak, as a share of the capacity. */
const CALM_LOAD = 0.4;
/** One call in this many has no timeout. */
const CALLS_PER_PATIENT_CALL = 50;
/**
 * The least goodput, and the most of the quiet client's 12 calls that may fail. A client that starts during the peak has
 * never seen a short response time, so it can detect the overload late and keep the cluster's queue long.
 */
const REQUIRED = {
  usual: { goodput: 0.7, quietFailures: 1 },
  lateClient: { goodput: 0.1, quietFailures: 11 },
} as const;
/** The longest time that the clients may need to reconnect, or to finish their calls after the last phase. */
const SETTLE_MS = 15_000;
/** A stalling process runs for less than the network's latency, so for one iteration of its event loop. */
const RUN_MS = 0.05;

/** The calls of one phase. */
interface Offered {
  readonly fromMs: number;
  readonly toMs: number;
  readonly flood: readonly Call[];
  readonly quiet: readonly Call[];
}

export class OverloadDrill implements Workload {
  readonly #world: World;
  readonly #deps: WorkloadDeps;
  readonly #scenario: OverloadScenario;
  readonly #checks: CallChecks;
  readonly #longestWaitMs: () => number;
  readonly #tally = new Tally();
  readonly #apps: Application[] = [];
  /** The clients that share the load. */
  readonly #busy: Application[] = [];

  constructor(world: World, deps: WorkloadDeps) {
    this.#world = world;
    this.#deps = deps;
    this.#scenario = drawOverload(world.plan.seed);
    this.#longestWaitMs = limitCapacity(world, this.#scenario.timeoutMs / PER_TIMEOUT.requests);
    world.checks.grants.isEnabled = false;
    this.#checks = new CallChecks(world, (check, message) => this.#report(check, message));
  }

  get counts(): Readonly<Record<string, number>> {
    return this.#tally.counts;
  }

  /** Takes the place of the fault phase. */
  async run(): Promise<void> {
    const world = this.#world;
    const { load, clients, hasLateClient, fault } = this.#scenario;
    await world.until(() => world.leader !== undefined, 20 * world.plan.electionMs);
    const quiet = await this.#connect();
    while (this.#busy.length < clients) this.#busy.push(await this.#connect());
    const stalling = fault === 'stalls' ? this.#stall() : undefined;
    await this.#offer('before', CALM_LOAD, quiet);
    await this.#offer('onset', load, quiet);
    if (hasLateClient) void this.#connect().then((app) => this.#busy.push(app));
    if (fault === 'leader crash' || fault === 'broken streams') await this.#interrupt(quiet);
    if (hasLateClient || fault === 'leader crash' || fault === 'broken streams')
      await this.#offer('onset', load, quiet);
    if (hasLateClient) await this.#offer('onset', load, quiet);
    const peak = await this.#offer('peak', load, quiet);
    await this.#offer('recovery', CALM_LOAD, quiet);
    const after = await this.#offer('after', CALM_LOAD, quiet);
    const stalled = await stalling;
    const isIdle = ({ calls, client }: Application): boolean =>
      client.stats().inFlight + client.stats().waiting === 0 && calls.every(({ endMs }) => endMs !== undefined);
    await world.until(() => this.#apps.every(isIdle), SETTLE_MS, 100);
    // The SDK's guarantee for a process that stalls requires responses within a quarter of the TTL.
    this.#checks.finish(this.#apps, this.#longestWaitMs() > TTL_MS / 4 ? stalled : undefined);
    this.#checkProgress(peak, after);
  }

  start(): void {}

  quiet(): void {
    for (const { process } of this.#apps) process.end();
  }

  async proveLive(): Promise<void> {}

  async judge(): Promise<readonly Finding[]> {
    return [];
  }

  #report(check: string, message: string): void {
    this.#world.report(`overload-${check}`, `${message}, in ${JSON.stringify(this.#scenario)}`);
  }

  async #connect(): Promise<Application> {
    const { time, clients } = this.#world;
    const process = this.#deps.sdk.begin({ isDriftBounded: true });
    for (const client of clients.all) client.slowMs = this.#scenario.linkMs;
    const app = await Application.start(process, () => time.nowMs);
    this.#apps.push(app);
    return app;
  }

  /** Starts calls for the length of a phase. `load` includes the calls of the quiet client. */
  async #offer(phase: keyof typeof PHASES, load: number, quietApp: Application): Promise<Offered> {
    const { random } = this.#deps;
    const { operation, timeoutMs } = this.#scenario;
    this.#deps.trace(`the phase "${phase}" begins`);
    const [flood, quiet]: [Call[], Call[]] = [[], []];
    const fromMs = this.#world.time.nowMs;
    let requests = 0;
    const call = (app: Application, timeout: number): Call => {
      const drawn: Operation = operation === 'mixed' ? pick(random, OPERATIONS) : operation;
      requests += REQUESTS[drawn];
      return app.call(drawn, timeout);
    };
    for (let tick = 1; tick <= PHASES[phase] * PER_TIMEOUT.ticks; tick += 1) {
      const timeouts = tick / PER_TIMEOUT.ticks;
      if (quiet.length < timeouts * PER_TIMEOUT.quietCalls) quiet.push(call(quietApp, timeoutMs));
      while (requests < timeouts * load * PER_TIMEOUT.requests)
        flood.push(call(pick(random, this.#busy), random.below(CALLS_PER_PATIENT_CALL) === 0 ? Infinity : timeoutMs));
      await this.#world.sleep(timeoutMs / PER_TIMEOUT.ticks);
    }
    return { fromMs, toMs: this.#world.time.nowMs, flood, quiet };
  }

  /** Injects the fault, and keeps up the load until all clients are connected again. */
  async #interrupt(quiet: Application): Promise<void> {
    const world = this.#world;
    const { leader } = world;
    if (this.#scenario.fault === 'broken streams')
      for (const stream of world.clients.all.flatMap(({ streams }) => [...streams])) stream.break();
    else if (leader !== undefined) world.end(leader, undefined, 'is killed');
    const isServed = (): boolean =>
      world.leader !== undefined && this.#apps.every(({ client }) => client.state === 'connected');
    const endMs = world.time.nowMs + SETTLE_MS;
    do await this.#offer('before', this.#scenario.load, quiet);
    while (!isServed() && world.time.nowMs < endMs);
  }

  /** Runs a process that works in synchronous slices from its first lock on, and makes a call after each slice. */
  async #stall(): Promise<Application> {
    const world = this.#world;
    const { random } = this.#deps;
    const connecting = this.#connect();
    const process = world.clients.all.at(-1)?.process;
    const app = await connecting;
    // Under overload, the slices leave a margin for slow responses.
    const share = this.#scenario.load < 1 ? 1 / 4 : 1 / 5;
    const sliceMs = TTL_MS * pick(random, [share, between(random, 1 / 20, share)]);
    for (let ms = 0; ms < 1.5 * TTL_MS && app.lock.state !== 'lost'; ms += sliceMs) {
      app.call('fenced write', Infinity);
      await world.sleep(RUN_MS);
      process?.pause();
      await world.sleep(sliceMs - RUN_MS);
      process?.resume();
      this.#tally.add('overload stalls');
    }
    return app;
  }

  #checkProgress(peak: Offered, after: Offered): void {
    const { load, timeoutMs, fault, hasLateClient } = this.#scenario;
    const required = hasLateClient ? REQUIRED.lateClient : REQUIRED.usual;
    const dropped = this.#apps.reduce((sum, { client }) => sum + (client.stats().dropped ?? 0), 0);
    const calls = this.#apps.flatMap((app) => app.calls);
    const failed = calls.filter(({ error }) => error !== undefined).length;
    this.#tally.add('overload calls ok', calls.length - failed);
    this.#tally.add('overload calls dropped', dropped);
    const isInterrupted = fault === 'leader crash' || fault === 'broken streams';
    if (load < 1 && !isInterrupted && failed > 0) this.#report('room', `${failed} calls failed below the capacity`);
    const useful = calls.filter(
      ({ error, endMs = 0 }) => error === undefined && endMs > peak.fromMs && endMs <= peak.toMs,
    );
    const requests = useful.reduce((sum, { operation }) => sum + REQUESTS[operation], 0);
    const goodput = requests / (PHASES.peak * PER_TIMEOUT.requests * Math.min(load, 1));
    const late = peak.quiet.filter(({ error }) => error !== undefined).length;
    const slow = after.flood.filter(({ error, startMs, endMs = Infinity }) => error || endMs - startMs > timeoutMs / 2);
    if (goodput < required.goodput)
      this.#report('goodput', `the goodput is ${goodput.toFixed(2)} of the possible rate`);
    if (late > required.quietFailures)
      this.#report('quiet', `${late} of the quiet client's ${peak.quiet.length} calls failed`);
    if (slow.length > 0) this.#report('recovery', `${slow.length} calls after the peak failed or were slow`);
  }
}
