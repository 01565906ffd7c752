import type { Lease } from '../../api/lease.js';
import { stillHeld } from '../../core/lock-loss.js';
import { isQuorateError } from '../../core/quorate-error.js';
import type { Guard } from '../../wire/txn-wire.js';
import { lost } from '../runtime/worker.js';
import { withUnknownOutcome } from '../runtime/outcome.js';
import { LazyAbortController } from '../runtime/stopping.js';

/** A partition or job that this process has been given. It works with `txn.require`, `fence` and `fenced`, like a lock. */
export class Assignment {
  /** The fencing token, which is higher than that of every earlier owner of the partition or attempt of the job. */
  readonly token: number;
  readonly #key: string;
  readonly #lease: Lease;
  readonly #ending = new LazyAbortController();
  readonly #stopping = new LazyAbortController();
  #end: string | undefined;

  /** @internal The assignment lasts while `key` has the modRevision `token`. */
  constructor(key: string, token: number, lease: Lease) {
    this.token = token;
    this.#key = key;
    this.#lease = lease;
  }

  /** Aborts when the function must return. A blocked event loop delays it: see {@link Assignment.assertHeld}. */
  get signal(): AbortSignal {
    return this.#ending.signal;
  }

  /** Aborts when the function should finish. Unless the assignment is lost, it stays held for up to `stopTimeout`. */
  get stopSignal(): AbortSignal {
    return this.#stopping.signal;
  }

  /** Throws GRANT_LOST or LEASE_AT_RISK if another process may have the assignment now. It reads the clock. */
  assertHeld(): void {
    if (this.#end !== undefined) throw lost(this.#end);
    try {
      this.#lease.assertAlive();
    } catch (error) {
      throw isQuorateError(error, 'LEASE_LOST') ? lost(`the lease has ended: ${this.#lease.endCause}`) : error;
    }
  }

  /** @internal */
  get guards(): readonly Guard[] {
    return [{ key: this.#key, token: this.token }];
  }

  /** @internal */
  get isEnded(): boolean {
    return this.#end !== undefined;
  }

  /** @internal Aborts `stopSignal`. */
  requestStop(reason: unknown): void {
    this.#stopping.abort(() => reason);
  }

  /** @internal Like `stop`, with a reason for which `isLockLost` is false. */
  windDown(reason: string): void {
    this.#ending.abort(() => stillHeld(reason));
    this.stop(reason);
  }

  /** @internal Aborts both signals. The assignment stays held until `end`. */
  stop(reason: string): void {
    this.#ending.abort(() => withUnknownOutcome(lost(reason)));
    this.#stopping.abort(() => this.signal.reason);
  }

  /** @internal */
  end(reason: string): void {
    this.#end ??= reason;
    this.stop(reason);
  }
}
