/** A failover drill: applications work through each route while the failures of the seed occur one after the other. */
import { between, pick } from '../../../../testing/virtual/draws.ts';
import { describeFailure, drawFailures, type Failure } from '../plan/draw-failover.ts';
import { Tally } from '../workload/tally.ts';
import type { Finding, Workload, WorkloadDeps } from '../world/workload-deps.ts';
import type { World } from '../world/world.ts';
import { Application, type ApplicationEvents } from './application.ts';
import { ApplicationChecks } from './application-checks.ts';
import { ROUTES } from './balancer.ts';
import { injectFailure } from './failures.ts';
import { MemberChecks } from './member-checks.ts';

const SAMPLE_MS = 50;
/** The range covers a renewal interval, so that a failure can begin at any point of it. */
const WARM_UP_MS = { from: 2_000, to: 5_500 } as const;
/** The time after a repair in which the clients must settle, and their backoff ends. */
const SETTLE_MS = 14_000;

export class FailoverDrill implements Workload {
  readonly #world: World;
  readonly #deps: WorkloadDeps;
  readonly #apps: readonly Application[];
  readonly #tally = new Tally();
  #checks: ApplicationChecks | undefined;

  constructor(world: World, deps: WorkloadDeps) {
    this.#world = world;
    this.#deps = deps;
    const events: ApplicationEvents = {
      written: (revision) => {
        this.#tally.add('failover puts');
        for (const { backlogs } of this.#apps) backlogs.watch.expect(revision, deps.clock.now());
      },
      failed: (check, message) => this.#checks?.failed(check, message),
    };
    this.#apps = ROUTES.map((route) => new Application(route, deps, events));
  }

  get counts(): Readonly<Record<string, number>> {
    return { ...this.#deps.sdk.counts, ...this.#tally.counts };
  }

  /** Takes the place of the fault phase. */
  async run(): Promise<void> {
    const world = this.#world;
    await world.until(() => world.leader !== undefined, 20 * world.plan.electionMs);
    await Promise.all(this.#apps.map((app) => app.start()));
    await world.sleep(between(this.#deps.random, WARM_UP_MS.from, WARM_UP_MS.to));
    for (const failure of drawFailures(world.plan.seed)) await this.#endure(failure);
  }

  start(): void {}

  quiet(): void {
    for (const { process } of this.#apps) process.end();
  }

  async proveLive(): Promise<void> {}

  async judge(): Promise<readonly Finding[]> {
    return [];
  }

  async #endure(failure: Failure): Promise<void> {
    const world = this.#world;
    const { random, sdk } = this.#deps;
    const member = pick(
      random,
      world.running.filter((one) => (one === world.leader) === (failure.role === 'leader')),
    );
    const bad = failure.role && member.host.id;
    const startMs = world.time.nowMs;
    const elapsedMs = (): number => Math.round(world.time.nowMs - startMs);
    const report = (check: string, message: string): void =>
      world.report(`failover-${check}`, `${describeFailure(failure)}, after ${elapsedMs()} ms: ${message}`);
    const memberChecks = new MemberChecks(world, failure, failure.role && member, report);
    const checks = new ApplicationChecks(world, this.#apps, failure, bad, report);
    this.#checks = checks;
    this.#tally.add(`failover: ${describeFailure(failure)}`);
    this.#deps.trace(`the failure begins: ${describeFailure(failure)}${bad === undefined ? '' : `, m${bad}`}`);
    for (const { balancer } of this.#apps) balancer.setBadMember(bad === undefined ? undefined : sdk.addressOf(bad));
    let endMs = Infinity;
    void injectFailure(world, failure, member, random).then(() => {
      this.#deps.trace('the failure is repaired');
      checks.repaired();
      endMs = world.time.nowMs + SETTLE_MS;
    });
    for (; world.time.nowMs < endMs; await world.sleep(SAMPLE_MS)) {
      checks.sample();
      if (endMs === Infinity) memberChecks.sample(elapsedMs());
    }
    memberChecks.finish();
    checks.finish();
  }
}
