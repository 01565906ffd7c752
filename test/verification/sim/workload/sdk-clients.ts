/** Runs the SDK key-value clients of a simulation and checks their outcomes. */
import { seededRandom } from '../../../../server/lib/random.ts';
import type { FinalHistory } from '../../checkers/final-history.ts';
import type { Operation } from '../../checkers/operation.ts';
import { streamOf } from '../../../../testing/virtual/draws.ts';
import type { Plan } from '../plan/plan-types.ts';
import type { Target, WorkloadDeps } from '../world/workload-deps.ts';
import type { Findings } from './findings.ts';
import { SdkCaller } from './sdk-caller.ts';
import { SdkClient } from './sdk-client.ts';
import { drawSdkMix } from './sdk-mix.ts';
import { hotKey } from './sdk-actions.ts';
import type { Tally } from './tally.ts';
import type { Board } from './action-context.ts';

/** The base of these clients' IDs, above those of the plan's clients. */
const FIRST_CLIENT = 10_000;
const FOUND_CLIENT = 1_000_000;

export interface SdkClientsArgs {
  readonly plan: Plan;
  readonly deps: WorkloadDeps;
  readonly board: Board;
  readonly findings: Findings;
  readonly tally: Tally;
  readonly onAnswer: (operation: Operation) => void;
}

export class SdkClients {
  readonly #args: SdkClientsArgs;
  readonly #caller: SdkCaller;
  readonly #clients: readonly SdkClient[];
  readonly #hotKeys: readonly string[];

  constructor(args: SdkClientsArgs) {
    const { plan, deps, board, findings } = args;
    this.#args = args;
    this.#caller = new SdkCaller({ ...args, sightings: board.sightings });
    // A separate random stream, so that this workload does not change the draws of the other clients.
    const random = streamOf(plan.seed, 'sdk workload');
    const mix = drawSdkMix(random, plan.voters);
    this.#hotKeys = Array.from({ length: mix.hotKeys }, (_, place) => hotKey(place));
    let next = FIRST_CLIENT;
    const nextClient = (): number => (next += 1);
    this.#clients = Array.from({ length: plan.sessionClients }, (_, place) => {
      const own = seededRandom(random.below(0x1_0000_0000));
      const floods = place === 0 && mix.hasFlood;
      return new SdkClient({ deps, board, caller: this.#caller, findings, mix, floods, random: own, nextClient });
    });
  }

  /**
   * Returns the history, with indeterminate puts resolved from the log, because there can be too many for the checker
   * to guess. No call may be pending.
   */
  history(): readonly Operation[] {
    const { deps } = this.#args;
    let client = FOUND_CLIENT;
    return this.#caller.history.map((operation) => {
      const { call, outcome } = operation;
      if (call.kind !== 'put' || outcome.kind !== 'unknown') return operation;
      const revision = deps.sessionRecords.revisionOfPut(call.value);
      if (revision === undefined) return { ...operation, outcome: { kind: 'failed', code: outcome.code } };
      client += 1;
      const found = { kind: 'ok', revision, answer: { kind: 'put' } } as const;
      // An unacknowledged put may overlap the client's later calls, so it gets its own client ID.
      return { ...operation, client, outcome: found, endMs: deps.clock.now() };
    });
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

  untilIdle(): Promise<void> {
    return this.#caller.untilIdle();
  }

  /** Checks the reported outcomes against the log at the end of a run. No call may be pending. */
  judge(finalHistory: FinalHistory | undefined): void {
    const { plan, deps, findings, tally } = this.#args;
    if (plan.sessionClients === 0) return;
    const { sessionRecords, sdk } = deps;
    for (const [name, count] of Object.entries({ ...sessionRecords.counts, ...sdk.counts })) tally.add(name, count);
    const current = new Map(finalHistory?.current.map(({ key, version }) => [key, version]));
    const versions =
      finalHistory === undefined ? [] : this.#hotKeys.map((key) => [key, current.get(key) ?? 0] as const);
    this.#caller.reported.judge(sessionRecords, new Map(versions), findings, tally);
  }
}
