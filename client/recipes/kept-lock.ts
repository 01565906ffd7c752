/**
 * The lock of a mutex between its uses: still this client's, and free for whoever takes it next through the mutex, which costs
 * no entry in the log. It goes back when somebody else waits for it, and when nobody has used it for a while.
 *
 * Each use has a token of its own, higher than the one before: they came with the grant. And nothing that was written before
 * one begins takes effect later, as if a release and an acquire stood between them in the log: where a write was left in
 * doubt, they do.
 */
import { withTimeout } from '../calls/with-timeout.js';
import { isQuorateError } from '../core/quorate-error.js';
import type { Timer } from '../lib/clock.js';
import { grantAwait } from '../wire/grant-wire.js';
import { type AcquireOptions, type GrantPorts, TOKENS_KEPT } from '../grant/acquire.js';
import { giveBack } from '../grant/release.js';
import { Grant, type GrantParts, standingOf } from '../grant/grant.js';
import { traceGrant } from '../grant/grant-trace.js';

/** Of a client. Members bound what hangs on one lease, and what a client may leave open. */
const KEPT_MAX = 100;
/** How long one question whether somebody waits for it stays open. */
const WANTED_MS = 30_000;
/** Uses that wait for nothing leave no room for anything else in the process: after so long it gets some. */
const BUSY_MS = 10;
/** How long a use waits for what was being written when the one before ended. */
const SETTLE_MS = 50;

/** One attempt, from the first time that its grant was kept until it is gone. */
interface Tenure {
  readonly attempt: string;
  readonly wish: AcquireOptions;
  readonly lastToken: number;
  /** Aborted when it goes. */
  readonly ended: AbortController;
  /** Undefined: it is used. */
  idle: GrantParts | undefined;
  /** Of its last release: until all has ended that was being written then, and what had been left in doubt. */
  settled: Promise<void> | undefined;
  unknownOutcomes: number;
}

export class KeptLock {
  readonly #ports: GrantPorts;
  readonly #idleMs: number;
  #tenure: Tenure | undefined;
  #idleTimer: Timer | undefined;
  /** When anything else of the process last had its turn. */
  #turnAt = 0;

  constructor(ports: GrantPorts, idleMs: number) {
    this.#ports = ports;
    this.#idleMs = idleMs;
  }

  /** For somebody who asks as the one did whom the cluster gave it to. Undefined: it must be asked for. Never rejects. */
  async take(options: AcquireOptions): Promise<Grant | undefined> {
    const { timeout = Infinity } = options;
    const isAborted = (): boolean => options.signal?.aborted === true;
    // Refused there, as ever.
    if (this.#tenure?.idle === undefined || isAborted() || !(timeout > 0)) return undefined;
    const isSettled = await this.#isSettled(this.#tenure, timeout);
    await this.#takeTurns();
    const tenure = this.#tenure;
    // Meanwhile somebody else was found to wait for it, or who asked does not want it any more.
    if (tenure.idle === undefined || isAborted()) return undefined;
    const { use } = tenure.idle;
    const isGood = isSettled && this.#ports.caller.writes.unknownOutcomes === tenure.unknownOutcomes && !use.isRetired;
    if (!isGood || !isSameWish(tenure.wish, options) || standingOf(use.lease) !== 'held') {
      this.#end(tenure);
      return undefined;
    }
    const telling = traceGrant({ target: 'mutex', mode: 'exclusive', names: tenure.idle.names.length });
    const grant = new Grant({ ...tenure.idle, telling });
    this.#idleTimer?.cancel();
    tenure.idle = undefined;
    return grant;
  }

  /** Whether it is kept. */
  keep(grant: GrantParts, options: AcquireOptions): boolean {
    const tenure = this.#tenure?.attempt === grant.attempt ? this.#tenure : this.#begin(grant, options);
    if (tenure === undefined) return false;
    if (tenure.ended.signal.aborted || grant.token === tenure.lastToken || grant.use.isRetired) {
      tenure.ended.abort();
      return false;
    }
    tenure.idle = { ...grant, token: grant.token + 1 };
    const { writes } = this.#ports.caller;
    tenure.settled = writes.settled();
    tenure.unknownOutcomes = writes.unknownOutcomes;
    this.#idleTimer = this.#ports.clock.setTimer(() => this.#end(tenure), this.#idleMs);
    return true;
  }

  #begin({ attempt, token, use, names, change }: GrantParts, options: AcquireOptions): Tenure | undefined {
    const { kept, clock } = this.#ports;
    const [name] = names;
    if (kept.count >= KEPT_MAX || name === undefined) return undefined;
    kept.count += 1;
    // It came with an answer of the cluster.
    this.#turnAt = clock.now();
    const ended = new AbortController();
    const lastToken = token + TOKENS_KEPT - 1;
    const tenure = {
      attempt,
      wish: options,
      lastToken,
      ended,
      idle: undefined,
      settled: undefined,
      unknownOutcomes: 0,
    };
    this.#tenure = tenure;
    const { signal } = use.lease;
    const onLost = (): void => this.#end(tenure);
    signal.addEventListener('abort', onLost, { once: true });
    const forget = (): void => {
      kept.count -= 1;
      signal.removeEventListener('abort', onLost);
    };
    ended.signal.addEventListener('abort', forget, { once: true });
    void this.#untilWanted(tenure, name, change);
    return tenure;
  }

  /** Who uses it is not disturbed. */
  async #untilWanted(tenure: Tenure, name: Buffer, change: number): Promise<void> {
    const { signal } = tenure.ended;
    while (!signal.aborted) {
      try {
        const question = grantAwait(tenure.attempt, name, change, 'wanted');
        const { isWanted } = await this.#ports.caller.call(question, { signal, timeout: WANTED_MS });
        if (isWanted) break;
      } catch (error) {
        // It is gone, or nobody can be asked: either way it is not to be relied on.
        if (!isQuorateError(error, 'DEADLINE_EXCEEDED')) break;
      }
    }
    this.#end(tenure);
  }

  /** Where it takes longer, a release and an acquire in the log are as good: they stand behind whatever was written. */
  #isSettled({ settled }: Tenure, timeout: number): boolean | Promise<boolean> {
    if (settled === undefined) return true;
    return withTimeout(this.#ports.clock, { timeout: Math.min(timeout, SETTLE_MS) }, settled).then(
      () => true,
      () => false,
    );
  }

  async #takeTurns(): Promise<void> {
    const { clock } = this.#ports;
    if (clock.now() - this.#turnAt < BUSY_MS) return;
    await new Promise<void>((resolve) => clock.setTimer(resolve, 0));
    this.#turnAt = clock.now();
  }

  /** At once, or as soon as whoever uses it gives it up. */
  #end(tenure: Tenure): void {
    const { idle, attempt, ended } = tenure;
    ended.abort();
    if (idle === undefined) return;
    tenure.idle = undefined;
    this.#idleTimer?.cancel();
    void giveBack(this.#ports, attempt, idle.use);
  }
}

function isSameWish(a: AcquireOptions, b: AcquireOptions): boolean {
  return a.ttl === b.ttl && a.lease === b.lease && a.lockDelay === b.lockDelay && a.metadata === b.metadata;
}
