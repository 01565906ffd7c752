/**
 * A simulated client that calls the members' grant API directly. It runs random actions under a lease that it renews in
 * the background. It retries with the same attempt ID on any member, and sometimes sends a request twice at once.
 */
import type { Random } from '../../../../server/lib/random.ts';
import type { AcquireRequest } from '../../../../server/state/model/grant-entry.ts';
import type { GrantAnswer, GrantCall, GrantOperation } from '../../checkers/grant-operation.ts';
import type { Target, WorkloadDeps } from '../world/workload-deps.ts';
import { between, chance, pick, pickWeighted } from './draw.ts';
import type { GrantBoard } from './grant-board.ts';
import type { GrantCaller } from './grant-caller.ts';
import type { GrantMix } from './grant-mix.ts';
import { grantActions } from './grant-actions.ts';
import type { GrantContext, Want } from './grant-context.ts';
import type { HeldLease, HeldLeases } from './held-leases.ts';
import type { LeaseContext } from './lease-context.ts';
import { grantLease } from './lease-upkeep.ts';
import type { Values } from './values.ts';

const NO_MEMBER_PAUSE_MS = 200;
const TRIES_MAX = 6;
const OBSERVER_TIMEOUT_MS = 5000;

export interface GrantClientArgs {
  readonly client: number;
  readonly random: Random;
  readonly deps: WorkloadDeps;
  readonly caller: GrantCaller;
  readonly board: GrantBoard;
  readonly mix: GrantMix;
  readonly values: Values;
  /** The lease client that grants and renews this client's own leases. */
  readonly context: LeaseContext;
  readonly leases: HeldLeases;
}

export class GrantClient implements GrantContext {
  readonly client: number;
  readonly random: Random;
  readonly mix: GrantMix;
  readonly board: GrantBoard;
  readonly values: Values;
  readonly #args: GrantClientArgs;
  #lease: HeldLease | undefined;
  #attempts = 0;
  #hasEnded = false;

  constructor(args: GrantClientArgs) {
    this.client = args.client;
    this.random = args.random;
    this.mix = args.mix;
    this.board = args.board;
    this.values = args.values;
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
      await grantActions[pickWeighted(random, mix.actions).name](this);
    }
  }

  /** Observes one name until the run ends, sending each request to a random member. */
  async observe(name: string): Promise<void> {
    let change = 0;
    while (!this.#hasEnded) {
      const response = await this.send({ kind: 'next', name, change });
      if (response?.outcome.kind === 'ok' && response.outcome.answer.kind === 'next')
        change = response.outcome.answer.queue.change;
      await this.pause(this.random.below(200));
    }
  }

  async buildRequest(want: Want): Promise<AcquireRequest | undefined> {
    const { context, leases } = this.#args;
    const { random, mix, client } = this;
    if (this.#lease === undefined || !leases.has(this.#lease)) this.#lease = await grantLease(context, '0');
    if (this.#lease === undefined) return undefined;
    this.#attempts += 1;
    return {
      ...want,
      attempt: `${client}.${this.#attempts}`,
      owner: chance(random, mix.ownerPercent) ? `o${client}` : '',
      // Sometimes the request uses a lease that has ended or never existed.
      lease: BigInt(chance(random, 3) ? leases.any(random) : this.#lease.id),
      priority: pick(random, mix.priorities),
      lockDelayMs: pick(random, mix.lockDelaysMs),
      tokens: 1,
      metadata: '',
      value: `v${random.below(100)}`,
    };
  }

  async sendWithRetries(call: GrantCall): Promise<GrantAnswer | undefined> {
    for (let tries = 0; tries < TRIES_MAX && !this.#hasEnded; tries += 1) {
      const isTwice = chance(this.random, this.mix.twicePercent);
      const [first, second] = await Promise.all([this.send(call), isTwice ? this.send(call) : undefined]);
      for (const operation of [first, second]) {
        if (operation?.outcome.kind === 'ok') return operation.outcome.answer;
        if (operation?.outcome.kind === 'failed' && IS_FINAL.has(operation.outcome.code)) return undefined;
      }
      await this.pause(this.random.below(300));
    }
    return undefined;
  }

  async send(call: GrantCall): Promise<GrantOperation | undefined> {
    const target = await this.#target();
    if (target === undefined) return undefined;
    const { client, random, mix } = this;
    return this.#args.caller.send({
      client,
      target,
      call,
      timeoutMs: call.kind === 'next' ? OBSERVER_TIMEOUT_MS : pick(random, mix.timeoutMs),
    });
  }

  pause(ms: number): Promise<void> {
    return new Promise((resolve) => this.#args.deps.clock.setTimer(resolve, ms));
  }

  hold(): Promise<void> {
    return this.pause(between(this.random, 0, 2 * this.mix.holdMs));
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

/** Errors from the state machine, which a retry would only repeat. */
const IS_FINAL: ReadonlySet<string> = new Set([
  'LEASE_NOT_FOUND',
  'INVALID_GRANT',
  'GRANT_OWNED',
  'GRANT_NOT_FOUND',
  'FENCED',
]);
