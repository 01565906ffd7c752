/** A simulated key-value client. It runs random actions, with think time between them, until it is stopped. */
import type { Random } from '../../../../server/lib/random.ts';
import { type Caller as UserId, NOBODY } from '../../../../server/state/model/caller.ts';
import type { Call, Operation } from '../../checkers/operation.ts';
import { isRightsRefusal } from '../checks/rights.ts';
import type { Target, WorkloadDeps } from '../world/workload-deps.ts';
import type { Caller } from './caller.ts';
import { between, chance, pick, pickWeighted } from './draw.ts';
import { ENDLESS_MS } from './mix.ts';
import { isWorthAnotherTry } from './outcome-codes.ts';
import { actions } from './actions.ts';
import type { Board, ActionContext } from './action-context.ts';

const TRIES_MAX = 4;
const RETRY_PAUSE_MS = 300;
const NO_MEMBER_PAUSE_MS = 200;
const CANCEL_AFTER_MS = 400;

export interface ClientArgs {
  readonly client: number;
  readonly deps: WorkloadDeps;
  readonly caller: Caller;
  readonly board: Board;
  readonly random: Random;
  /** The client's user name. Undefined means full permissions. */
  readonly user: string | undefined;
}

export class Client {
  readonly #args: ClientArgs;
  readonly #context: ActionContext;
  readonly #isRoaming: boolean;
  /** The preferred member of a client that does not roam, chosen at its first call. */
  #home: bigint | undefined;
  #hasEnded = false;
  #known: UserId | undefined;
  /** The member that rejected or did not respond to the last call. */
  #avoided: bigint | undefined;

  constructor(args: ClientArgs) {
    const { client, board, random } = args;
    this.#args = args;
    this.#isRoaming = chance(random, board.mix.roamingPercent);
    this.#context = {
      ...board,
      client,
      random,
      send: (call, options) => this.#ask(call, options),
      sendWithRetries: (make) => this.#sendWithRetries(make),
    };
  }

  /** Stops the client once its pending call has completed. */
  end(): void {
    this.#hasEnded = true;
  }

  async run(): Promise<void> {
    const { random, board } = this.#args;
    await this.#pause(random.below(board.mix.thinkMs + 1));
    while (!this.#hasEnded) {
      await actions[pickWeighted(random, board.mix.actions).name](this.#context);
      await this.#think();
    }
  }

  async #ask(call: Call, { isPhysical = false }: { isPhysical?: boolean } = {}): Promise<Operation | undefined> {
    const { client, caller, random, board } = this.#args;
    if (this.#hasEnded) return undefined;
    const target = this.#target();
    if (target === undefined) {
      await this.#pause(NO_MEMBER_PAUSE_MS);
      return undefined;
    }
    const { endlessPercent, deadlinePercent, canceledPercent } = board.mix;
    const timeoutMs = chance(random, endlessPercent) ? ENDLESS_MS : pick(random, board.mix.timeoutMs);
    board.keys.called(call);
    const operation = await caller.send({
      client,
      target,
      call,
      user: this.#login(),
      isPhysical,
      timeoutMs,
      // The deadline is shorter than the client's timeout, so that the response has time to arrive.
      deadlineMs: chance(random, deadlinePercent) ? random.below(timeoutMs) : undefined,
      cancelAfterMs: chance(random, canceledPercent) ? random.below(CANCEL_AFTER_MS) : undefined,
      cancelsOnTimeout: chance(random, 30),
    });
    const { kind } = operation.outcome;
    // After a permission error, the client logs in again.
    if (kind === 'failed' && isRightsRefusal(operation.outcome.code)) this.#known = undefined;
    this.#avoided = kind === 'failed' || (kind === 'unknown' && chance(random, 50)) ? target.id : undefined;
    return operation;
  }

  async #sendWithRetries(make: () => Call): Promise<Operation | undefined> {
    const { random, board } = this.#args;
    for (let tries = 1; ; tries += 1) {
      const operation = await this.#ask(make());
      if (operation === undefined || !isWorthAnotherTry(operation.outcome)) return operation;
      if (tries === TRIES_MAX || chance(random, 30)) return operation;
      board.tally.add('retries');
      await this.#pause(random.below(RETRY_PAUSE_MS));
    }
  }

  /** Returns the client's cached identity, which is refreshed only after a permission error. */
  #login(): UserId | undefined {
    const { user, deps } = this.#args;
    if (user === undefined) return undefined;
    this.#known ??= deps.rights.loginOf(user) ?? NOBODY;
    return this.#known;
  }

  /** Picks the preferred member, or a random one if the preferred member is down or failed the last call. */
  #target(): Target | undefined {
    const { deps, random } = this.#args;
    const targets = deps.targets();
    const others = targets.filter(({ id }) => id !== this.#avoided);
    const candidates = others.length > 0 ? others : targets;
    if (candidates.length === 0) return undefined;
    if (!this.#isRoaming) this.#home ??= pick(random, candidates).id;
    return candidates.find(({ id }) => id === this.#home) ?? pick(random, candidates);
  }

  #think(): Promise<void> {
    const { random, board } = this.#args;
    const { thinkMs, burstPercent } = board.mix;
    if (chance(random, burstPercent)) return this.#pause(random.below(4));
    return this.#pause(between(random, 0, Math.round((200 * thinkMs) / (100 - burstPercent))));
  }

  #pause(ms: number): Promise<void> {
    return new Promise((resolve) => this.#args.deps.clock.setTimer(resolve, ms));
  }
}
