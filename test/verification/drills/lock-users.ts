/**
 * @quorate/client instances that contend for one lock and write while they hold it. Their writes are added to the
 * history that the checkers verify.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { connect, type Client } from '../../../client/index.ts';
import { isQuorateError } from '../../../client/core/quorate-error.ts';
import { silentLogger } from '../../../server/lib/logger.ts';
import type { Random } from '../../../server/lib/random.ts';
import type { Outcome } from '../checkers/operation.ts';
import type { History } from '../../integration/e2e/history.ts';
import type { Cycle } from '../checkers/mutual-exclusion.ts';

const CONNECT_TIMEOUT_MS = 60_000;
/** Time that `stop` waits for the clients. The lease of an abandoned lock expires after 10 s. */
const STOP_MS_MAX = 30_000;
const CLOSE_MS = 1_000;
const WORK_MS_MAX = 12;
const REST_MS_MAX = 40;

export interface LockUsersOptions {
  /** One endpoint list per client. */
  readonly endpoints: readonly string[];
  /** The first client's number in the history. */
  readonly firstClient: number;
  readonly history: History;
  readonly random: Random;
}

export class LockUsers {
  readonly cycles: Cycle[] = [];
  /** Error messages of the failed puts. */
  readonly failures: string[] = [];
  readonly #options: LockUsersOptions;
  readonly #clients: readonly Client[];
  readonly #running: Promise<unknown>;
  /** A counter that each lock holder increments with a non-atomic read and write, to detect lost updates. */
  #register = 0;
  #longestCallMs = 0;
  #isStopped = false;

  private constructor(options: LockUsersOptions, clients: readonly Client[]) {
    this.#options = options;
    this.#clients = clients;
    this.#running = Promise.all(clients.map((client, place) => this.#run(client, place)));
    // Prevent an unhandled rejection. stop() reports the error.
    this.#running.catch(() => undefined);
  }

  static async start(options: LockUsersOptions): Promise<LockUsers> {
    const clientOptions = { connectTimeout: CONNECT_TIMEOUT_MS, logger: silentLogger };
    return new LockUsers(
      options,
      await Promise.all(options.endpoints.map((endpoint) => connect(endpoint, clientOptions))),
    );
  }

  get register(): number {
    return this.#register;
  }

  get longestCallMs(): number {
    return this.#longestCallMs;
  }

  /**
   * Waits for every client to release the lock, then closes the clients. Returns false if a client is stuck waiting.
   */
  async stop(): Promise<boolean> {
    this.#isStopped = true;
    try {
      return await Promise.race([this.#running.then(() => true), delay(STOP_MS_MAX, false, { ref: false })]);
    } finally {
      await this.abandon();
    }
  }

  /** Closes the clients without waiting for their current cycle. */
  async abandon(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#clients.map((client) => client.close({ timeout: CLOSE_MS })));
  }

  async #run(client: Client, place: number): Promise<void> {
    const { random } = this.#options;
    const mutex = client.mutex('drill');
    for (let count = 1; !this.#isStopped; count += 1) {
      const grant = await mutex.acquire();
      const [fromUs, read] = [nowUs(), this.#register];
      await delay(1 + random.below(WORK_MS_MAX));
      // A grant that was lost during an outage does not count as a cycle.
      if (grant.remainingMs > 0) {
        this.#register = read + 1;
        this.cycles.push({ worker: place, fromUs, toUs: nowUs(), read, token: grant.token, isOverdue: false });
      }
      await this.#put(client, place, `${place}-${count}`);
      await grant.release();
      await delay(random.below(REST_MS_MAX));
    }
  }

  async #put(client: Client, place: number, name: string): Promise<void> {
    const [key, value] = [`locked/${name}`, `locked-${name}`];
    const startMs = performance.now();
    const outcome: Outcome = await client.kv.put(key, value).then(
      ({ revision }) => ({ kind: 'ok', revision, answer: { kind: 'put' } }),
      (error: unknown) => this.#failed(error),
    );
    const endMs = performance.now();
    this.#longestCallMs = Math.max(this.#longestCallMs, endMs - startMs);
    const { history, firstClient } = this.#options;
    const call = { kind: 'put', key, value } as const;
    history.addOperation({ client: firstClient + place, member: 'any', call, outcome, startMs, endMs });
  }

  #failed(error: unknown): Outcome {
    if (!isQuorateError(error)) throw error;
    this.failures.push(error.message);
    return { kind: error.outcome === 'notApplied' ? 'failed' : 'unknown', code: error.code };
  }
}

function nowUs(): number {
  return Math.round(performance.now() * 1_000);
}
