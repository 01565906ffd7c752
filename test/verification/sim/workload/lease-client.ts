/**
 * A simulated lease client that runs random actions with think time between them. It renews its leases in the
 * background (lease-upkeep.ts), so its lease calls overlap, but its key-value calls do not.
 */
import type { Random } from '../../../../server/lib/random.ts';
import type { LeaseCall, LeaseOperation } from '../../checkers/lease-operation.ts';
import type { Call, Operation } from '../../checkers/operation.ts';
import type { Target, WorkloadDeps } from '../world/workload-deps.ts';
import type { Caller } from './caller.ts';
import { between, chance, pick, pickWeighted } from './draw.ts';
import type { HeldLeases } from './held-leases.ts';
import type { LeaseCaller } from './lease-caller.ts';
import type { LeaseMix } from './lease-mix.ts';
import { leaseActions } from './lease-actions.ts';
import type { LeaseBoard, LeaseContext } from './lease-context.ts';
import type { Board } from './action-context.ts';

const NO_MEMBER_PAUSE_MS = 200;

export interface LeaseClientArgs extends LeaseBoard {
  readonly client: number;
  readonly deps: WorkloadDeps;
  readonly caller: Caller;
  readonly leaseCaller: LeaseCaller;
  readonly random: Random;
  /** Receives the errors of background tasks. */
  readonly broke: (error: unknown) => void;
}

export class LeaseClient implements LeaseContext {
  readonly client: number;
  readonly random: Random;
  readonly board: Board;
  readonly leases: HeldLeases;
  readonly mix: LeaseMix;
  readonly #args: LeaseClientArgs;
  #hasEnded = false;

  constructor(args: LeaseClientArgs) {
    this.client = args.client;
    this.random = args.random;
    this.board = args.board;
    this.leases = args.leases;
    this.mix = args.mix;
    this.#args = args;
  }

  get hasEnded(): boolean {
    return this.#hasEnded;
  }

  /** Stops the client once its pending calls have completed. */
  end(): void {
    this.#hasEnded = true;
  }

  async run(): Promise<void> {
    const { random, mix } = this;
    while (!this.#hasEnded) {
      await this.pause(random.below(2 * mix.thinkMs));
      await leaseActions[pickWeighted(random, mix.actions).name](this);
    }
  }

  now(): number {
    return this.#args.deps.clock.now();
  }

  async send(call: Call): Promise<Operation | undefined> {
    const target = await this.#target();
    if (target === undefined) return undefined;
    const { client, board, random, mix } = this;
    board.keys.called(call);
    return this.#args.caller.send({ client, target, call, timeoutMs: pick(random, mix.timeoutMs) });
  }

  async sendLease(call: LeaseCall): Promise<LeaseOperation | undefined> {
    const target = await this.#target();
    if (target === undefined) return undefined;
    const { client, random, mix } = this;
    const timeoutMs = pick(random, mix.timeoutMs);
    const deadlineMs = chance(random, mix.deadlinePercent) ? between(random, 1, timeoutMs) : undefined;
    return this.#args.leaseCaller.send({ client, target, call, timeoutMs, deadlineMs });
  }

  begin(task: Promise<void>): void {
    task.catch(this.#args.broke);
  }

  pause(ms: number): Promise<void> {
    return new Promise((resolve) => this.#args.deps.clock.setTimer(resolve, ms));
  }

  /** Picks a random member, which is usually not the leader. */
  async #target(): Promise<Target | undefined> {
    if (this.#hasEnded) return undefined;
    const targets = this.#args.deps.targets();
    if (targets.length > 0) return pick(this.random, targets);
    await this.pause(NO_MEMBER_PAUSE_MS);
    return undefined;
  }
}
