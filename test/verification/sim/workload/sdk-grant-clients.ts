/** Runs the SDK grant processes of a simulation and checks their results. */
import { seededRandom } from '../../../../server/lib/random.ts';
import type { Operation } from '../../checkers/operation.ts';
import { streamOf } from '../../../../testing/virtual/draws.ts';
import type { Plan } from '../plan/plan-types.ts';
import type { Target, WorkloadDeps } from '../world/workload-deps.ts';
import type { Findings } from './findings.ts';
import { SdkGrantClient } from './sdk-grant-client.ts';
import { hasExpiringLocks } from '../plan/draw-expiring-locks.ts';
import { hasGrantReads, hasReleaseOps } from '../plan/draw-release-ops.ts';
import { drawSdkGrantMix } from './sdk-grant-mix.ts';
import { GuardedWriteChecker } from './guarded-write-checker.ts';
import type { Tally } from './tally.ts';
import type { Board } from './action-context.ts';

/** The base of these clients' IDs, above those of the plan's clients. */
const FIRST_CLIENT = 20_000;

export interface SdkGrantClientsArgs {
  readonly plan: Plan;
  readonly deps: WorkloadDeps;
  readonly board: Board;
  readonly findings: Findings;
  readonly tally: Tally;
}

export class SdkGrantClients {
  readonly #args: SdkGrantClientsArgs;
  readonly #reported = new GuardedWriteChecker();
  readonly #clients: readonly SdkGrantClient[];

  constructor(args: SdkGrantClientsArgs) {
    const { plan, deps, board, findings, tally } = args;
    this.#args = args;
    // A separate random stream, so that this workload does not change the draws of the other clients.
    const random = streamOf(plan.seed, 'SDK grant workload');
    const mix = drawSdkGrantMix(random, streamOf(plan.seed, 'kept locks'));
    let next = FIRST_CLIENT;
    const nextClient = (): number => (next += 1);
    const { values } = board;
    const shared = { deps, findings, tally, reported: this.#reported, values, mix, nextClient, known: [] };
    const features = {
      hasReleaseOps: hasReleaseOps(plan.seed),
      hasGrantReads: hasGrantReads(plan.seed),
      hasExpiringLocks: hasExpiringLocks(plan.seed),
    };
    this.#clients = Array.from(
      { length: plan.sdkGrantClients },
      () => new SdkGrantClient({ ...shared, ...features }, seededRandom(random.below(0x1_0000_0000))),
    );
  }

  start(): void {
    for (const client of this.#clients) client.start();
  }

  quiet(): void {
    for (const client of this.#clients) client.quiet();
  }

  async checkLiveness(targets: readonly Target[]): Promise<void> {
    const addresses = targets.map(({ id }) => this.#args.deps.sdk.addressOf(id));
    await Promise.all(this.#clients.map((client) => client.checkLiveness(addresses)));
  }

  /** Returns the guarded writes as key-value operations. No call may be pending. */
  writes(): readonly Operation[] {
    const { deps } = this.#args;
    return this.#reported.writes(deps.held, deps.clock.now());
  }

  /** Checks the reported outcomes against the log at the end of a run. No call may be pending. */
  judge(): void {
    const { plan, deps, findings, tally } = this.#args;
    if (plan.sdkGrantClients === 0) return;
    const { held, sdk, sessionRecords } = deps;
    // If session clients are present, they have already added these shared counters.
    const shared = plan.sessionClients === 0 ? { ...sessionRecords.counts, ...sdk.counts } : {};
    for (const [name, count] of Object.entries({ ...shared, ...held.counts })) tally.add(name, count);
    this.#reported.judge(held, findings);
    if (held.left.length > 0) findings.add('sdk-left', `attempts remain in the queue of ${held.left.join()}`);
  }
}
