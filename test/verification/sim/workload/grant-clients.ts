/** Runs the grant clients of a simulation and checks their history. */
import { seededRandom } from '../../../../server/lib/random.ts';
import { checkGrants } from '../../checkers/grant-checker.ts';
import type { GrantOperation } from '../../checkers/grant-operation.ts';
import type { Operation } from '../../checkers/operation.ts';
import { streamOf } from '../../../../testing/virtual/draws.ts';
import { hasExpiringLocks } from '../plan/draw-expiring-locks.ts';
import type { Plan } from '../plan/plan-types.ts';
import type { Finding, GuardedWrite, WorkloadDeps } from '../world/workload-deps.ts';
import type { Caller } from './caller.ts';
import { chance, pick } from './draw.ts';
import type { Findings } from './findings.ts';
import { GrantBoard } from './grant-board.ts';
import { GrantCaller } from './grant-caller.ts';
import { GrantClient } from './grant-client.ts';
import { drawGrantMix } from './grant-mix.ts';
import { lockNames } from './grant-actions.ts';
import { HeldLeases } from './held-leases.ts';
import type { LeaseCaller } from './lease-caller.ts';
import { LeaseClient } from './lease-client.ts';
import { drawLeaseMix } from './lease-mix.ts';
import type { Tally } from './tally.ts';
import type { Board } from './action-context.ts';

export interface GrantClientsArgs {
  readonly plan: Plan;
  readonly deps: WorkloadDeps;
  readonly board: Board;
  readonly caller: Caller;
  readonly leaseCaller: LeaseCaller;
  readonly findings: Findings;
  readonly tally: Tally;
}

/** The base of the synthetic client IDs for unacknowledged writes that are found in the log. */
const FOUND_CLIENT = 2_000_000;

export class GrantClients {
  readonly #args: GrantClientsArgs;
  readonly #caller: GrantCaller;
  #clients: readonly { readonly client: GrantClient; readonly leases: LeaseClient }[] = [];

  constructor(args: GrantClientsArgs) {
    this.#args = args;
    this.#caller = new GrantCaller(args);
  }

  start(): void {
    const { plan, deps, board, caller, leaseCaller, findings } = this.#args;
    // Separate random streams, so that this workload does not change the draws of the other clients.
    const random = streamOf(plan.seed, 'grant workload');
    const mix = drawGrantMix(random, hasExpiringLocks(plan.seed));
    const grantBoard = new GrantBoard();
    const broke = (error: unknown): void => findings.add('workload', String(error));
    this.#clients = Array.from({ length: plan.grantClients }, (_, place) => {
      const client = plan.clients + plan.leaseClients + place;
      const own = seededRandom(random.below(0x1_0000_0000));
      const held = new HeldLeases();
      const leaseMix = drawLeaseMix(own);
      const context = new LeaseClient({
        client,
        deps,
        caller,
        leaseCaller,
        board,
        leases: held,
        mix: leaseMix,
        random: own,
        broke,
      });
      const shared = { deps, caller: this.#caller, board: grantBoard, mix, values: board.values };
      return { client: new GrantClient({ ...shared, client, random: own, context, leases: held }), leases: context };
    });
    for (const { client, leases } of this.#clients) {
      leases.begin(client.run());
      if (chance(random, mix.observePercent)) leases.begin(client.observe(pick(random, lockNames(mix.locks))));
    }
  }

  quiet(): void {
    for (const { client, leases } of this.#clients) {
      client.end();
      leases.end();
    }
  }

  /** Resolves when no grant call is pending. */
  untilIdle(): Promise<void> {
    return this.#caller.untilIdle();
  }

  /** Returns the guarded and fenced writes as key-value operations, resolved from the log. No call may be pending. */
  writes(): readonly Operation[] {
    const { deps } = this.#args;
    return this.#caller.history.flatMap((operation) => {
      const { call } = operation;
      if (call.kind !== 'guarded' && call.kind !== 'fenced') return [];
      const write = deps.grantRecords.writeOf(call.value);
      return write === undefined ? [] : [asWrite(operation, write, deps.clock.now())];
    });
  }

  /** Runs the grant checker at the end of a run. No call may be pending. */
  judge(): readonly Finding[] {
    const { plan, deps, tally } = this.#args;
    const { grantRecords } = deps;
    if (plan.grantClients === 0) return [];
    for (const [name, count] of Object.entries(grantRecords.counts)) tally.add(name, count);
    return checkGrants({
      operations: this.#caller.history,
      lives: grantRecords.lives,
      stateAt: (name, change) => grantRecords.stateAt(name, change),
      revisionOf: (value) => grantRecords.writeOf(value)?.revision,
    });
  }
}

function asWrite(
  { client, member, outcome, startMs, endMs }: GrantOperation,
  { revision, puts }: GuardedWrite,
  nowMs: number,
): Operation {
  const isAcknowledged = outcome.kind === 'ok';
  const results = puts.map(() => ({ kind: 'put' }) as const);
  return {
    // An unacknowledged write may overlap the client's later calls, so it gets its own client ID.
    client: isAcknowledged ? client : FOUND_CLIENT + revision,
    member,
    call: {
      kind: 'txn',
      compares: [],
      success: puts.map(({ key, value }) => ({ kind: 'put', key, value })),
      failure: [],
    },
    outcome: { kind: 'ok', revision, answer: { kind: 'txn', succeeded: true, results } },
    startMs,
    endMs: isAcknowledged ? endMs : nowMs,
  };
}
