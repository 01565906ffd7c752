/**
 * A simulated SDK user. Its process connects, runs several concurrent workers, and then closes or crashes. A new
 * process with a new session replaces it, until the run ends.
 */
import type { Random } from '../../../../server/lib/random.ts';
import type { Call, Operation } from '../../checkers/operation.ts';
import type { SdkProcess, WorkloadDeps } from '../world/workload-deps.ts';
import { connectSdk } from './sdk-connect.ts';
import { chance, pick, pickWeighted } from './draw.ts';
import type { Findings } from './findings.ts';
import { isWorthAnotherTry } from './outcome-codes.ts';
import type { SdkCaller, SdkConsistency, SdkInstance } from './sdk-caller.ts';
import type { SdkMix } from './sdk-mix.ts';
import { hotKey, sdkActions, type SdkContext } from './sdk-actions.ts';
import type { Board } from './action-context.ts';

const PAUSE_MS = 200;
/** The number of puts in a flood, which exceeds a session's reply window. */
const FLOOD = 1200;
const CANCELED_AFTER_MS = 300;
const PROOF_MS = 30_000;
const TRIES_MAX = 3;

export interface SdkClientArgs {
  readonly deps: WorkloadDeps;
  readonly board: Board;
  readonly caller: SdkCaller;
  readonly findings: Findings;
  readonly mix: SdkMix;
  readonly floods: boolean;
  readonly random: Random;
  /** Allocates a client ID for the history. Calls with the same ID must not overlap. */
  readonly nextClient: () => number;
}

export class SdkClient {
  readonly #args: SdkClientArgs;
  #running: Promise<void> | undefined;
  #hasEnded = false;
  #floods: boolean;
  /** The client instance that was running when the workload stopped. */
  #last: (SdkInstance & { readonly process: SdkProcess }) | undefined;

  constructor(args: SdkClientArgs) {
    this.#args = args;
    this.#floods = args.floods;
  }

  start(): void {
    this.#running = this.#run();
  }

  /** Lets pending calls complete and starts no new ones. */
  quiet(): void {
    this.#hasEnded = true;
  }

  /**
   * The liveness check: after the faults, a put must succeed. Then closes the client. `addresses` are the serving
   * members.
   */
  async checkLiveness(addresses: readonly string[]): Promise<void> {
    await this.#running;
    const isLost = this.#last?.process.addresses.some((address) => addresses.includes(address)) === false;
    // A client that knows none of the remaining members is restarted with their addresses.
    if (isLost) this.#last?.process.end();
    const instance = isLost || this.#last === undefined ? await this.#begin() : this.#last;
    const { board, nextClient } = this.#args;
    const client = nextClient();
    for (let isProven = false; !isProven; await this.#pause(PAUSE_MS)) {
      const call = { kind: 'put', key: hotKey(0), value: board.values.token(client) } as const;
      const { outcome } = await this.#ask(instance, client, call, 'linearizable', PROOF_MS);
      isProven = outcome.kind === 'ok';
    }
    await instance.client.close();
    instance.process.end();
  }

  async #run(): Promise<void> {
    const { random, mix, caller } = this.#args;
    while (!this.#hasEnded) {
      const instance = await this.#begin();
      const workers = [this.#flood(instance), ...Array.from({ length: mix.workers }, () => this.#runWorker(instance))];
      if (mix.lifeMs === Infinity) {
        await Promise.all(workers);
        this.#last = instance;
        return;
      }
      await this.#pause(random.below(2 * mix.lifeMs));
      if (this.#hasEnded) {
        await Promise.all(workers);
        this.#last = instance;
        return;
      }
      instance.isOver = true;
      if (chance(random, mix.deathPercent)) caller.died(instance);
      else await instance.client.close();
      instance.process.end();
      await Promise.all(workers);
    }
  }

  async #begin(): Promise<SdkInstance & { readonly process: SdkProcess }> {
    const { deps, findings } = this.#args;
    const { client, process } = await connectSdk({ deps, findings, process: { isDriftBounded: false } });
    return { name: process.name, client, process, seenRevision: 0, isOver: false };
  }

  async #runWorker(instance: SdkInstance): Promise<void> {
    const { board, random, mix, nextClient } = this.#args;
    const client = nextClient();
    const isOver = (): boolean => this.#hasEnded || instance.isOver;
    const readAs = async (call: Call, consistency: SdkConsistency): Promise<Operation | undefined> =>
      isOver() ? undefined : this.#ask(instance, client, call, consistency, pick(random, mix.timeoutMs));
    const send = (call: Call): Promise<Operation | undefined> => readAs(call, 'linearizable');
    const context: SdkContext = {
      ...board,
      client,
      random,
      hotKeys: mix.hotKeys,
      send,
      readAs,
      async sendWithRetries(make) {
        let last: Operation | undefined;
        for (let tries = 0; tries < TRIES_MAX; tries += 1) {
          last = await send(make());
          if (last === undefined || !isWorthAnotherTry(last.outcome)) break;
        }
        return last;
      },
    };
    for (;;) {
      await this.#pause(random.below(2 * mix.thinkMs));
      if (isOver()) return;
      await sdkActions[pickWeighted(random, mix.actions).name](context);
    }
  }

  /** Sends more concurrent puts than a session's reply window holds. */
  async #flood(instance: SdkInstance): Promise<void> {
    const { board, random, nextClient } = this.#args;
    if (!this.#floods) return;
    this.#floods = false;
    await this.#pause(random.below(10_000));
    if (this.#hasEnded || instance.isOver) return;
    const puts = Array.from({ length: FLOOD }, () => {
      const client = nextClient();
      const call = { kind: 'put', key: hotKey(0), value: board.values.token(client) } as const;
      return this.#ask(instance, client, call, 'linearizable', PROOF_MS);
    });
    await Promise.all(puts);
  }

  #ask(
    instance: SdkInstance,
    client: number,
    call: Call,
    consistency: SdkConsistency,
    timeoutMs: number,
  ): Promise<Operation> {
    const { board, caller, random, mix } = this.#args;
    board.keys.called(call);
    const canceledAfterMs = chance(random, mix.canceledPercent) ? random.below(CANCELED_AFTER_MS) : undefined;
    return caller.send({ instance, client, call, consistency, timeoutMs, canceledAfterMs });
  }

  #pause(ms: number): Promise<void> {
    return new Promise((resolve) => this.#args.deps.clock.setTimer(resolve, ms));
  }
}
