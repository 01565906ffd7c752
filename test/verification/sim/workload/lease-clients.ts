/** Runs the lease clients of a simulation and checks their history. */
import { seededRandom } from '../../../../server/lib/random.ts';
import { checkLeases } from '../../checkers/lease-checker.ts';
import type { Operation } from '../../checkers/operation.ts';
import { streamOf } from '../../../../testing/virtual/draws.ts';
import type { Plan } from '../plan/plan-types.ts';
import type { Finding, WorkloadDeps } from '../world/workload-deps.ts';
import type { Caller } from './caller.ts';
import type { Findings } from './findings.ts';
import { HeldLeases } from './held-leases.ts';
import { LeaseCaller } from './lease-caller.ts';
import { LeaseClient } from './lease-client.ts';
import { drawLeaseMix } from './lease-mix.ts';
import type { Tally } from './tally.ts';
import type { Board } from './action-context.ts';

/** The rate of the slowest simulated clock, relative to real time. */
const RATE_MIN = 0.9;
/** The longest latency of a response from a member to its client. */
const TRAVEL_MS_MAX = 2;

export interface LeaseClientsArgs {
  readonly plan: Plan;
  readonly deps: WorkloadDeps;
  readonly board: Board;
  readonly caller: Caller;
  readonly findings: Findings;
  readonly tally: Tally;
}

export class LeaseClients {
  readonly #args: LeaseClientsArgs;
  /** Public, because the grant clients record their lease calls in the same history. */
  readonly leaseCaller: LeaseCaller;
  #clients: readonly LeaseClient[] = [];

  constructor(args: LeaseClientsArgs) {
    this.#args = args;
    this.leaseCaller = new LeaseCaller(args);
  }

  start(): void {
    const { plan, deps, board, caller, findings } = this.#args;
    // Separate random streams, so that this workload does not change the draws of the other clients.
    const random = streamOf(plan.seed, 'lease workload');
    const mix = drawLeaseMix(random);
    const leases = new HeldLeases();
    const shared = { deps, caller, leaseCaller: this.leaseCaller, board, leases, mix };
    const broke = (error: unknown): void => findings.add('workload', String(error));
    this.#clients = Array.from({ length: plan.leaseClients }, (_, place) => {
      const own = seededRandom(random.below(0x1_0000_0000));
      return new LeaseClient({ ...shared, client: plan.clients + place, random: own, broke });
    });
    for (const client of this.#clients) client.begin(client.run());
  }

  quiet(): void {
    for (const client of this.#clients) client.end();
  }

  /** Resolves when no lease call is pending. */
  untilIdle(): Promise<void> {
    return this.leaseCaller.untilIdle();
  }

  /** Runs the lease checker at the end of a run. No call may be pending. */
  judge(keyOperations: readonly Operation[]): readonly Finding[] {
    const { plan, deps, tally } = this.#args;
    const { leaseRecords } = deps;
    if (leaseRecords === undefined) return [];
    const { lives } = leaseRecords;
    tally.add('leases granted', lives.length);
    for (const { ended } of lives) if (ended !== undefined) tally.add(`leases ${ended.cause}`);
    tally.add('ends of leases with keys', lives.filter(({ ended }) => (ended?.keys.length ?? 0) > 0).length);
    return checkLeases({
      operations: this.leaseCaller.history,
      keyOperations,
      lives: lives.filter((life) => !leaseRecords.isOfSession(life)),
      firstListed: (revision, ids) => leaseRecords.firstListed(revision, ids),
      rateOf: (term) => leaseRecords.rateOf(term),
      answerAgeMs: plan.electionMs / RATE_MIN + TRAVEL_MS_MAX,
    });
  }
}
