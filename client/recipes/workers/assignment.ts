import type { Lease } from '../../api/lease.ts';
import type { CallOptions } from '../../calls/caller.ts';
import type { OwnershipEvent } from '../../core/callback-fate.ts';
import { defineHolder } from '../../core/holder.ts';
import { stillHeld } from '../../core/lock-loss.ts';
import { isQuorateError } from '../../core/quorate-error.ts';
import type { Guard } from '../../wire/txn-wire.ts';
import { lost, type Worker } from './worker.ts';
import { withUnknownOutcome } from '../supervision/outcome.ts';
import { LazyAbortController } from '../supervision/stopping.ts';
import { whenConfirmed } from '../runtime/under-lease.ts';

/** A partition or job that this process has been given. It works with `txn.require`, `fence` and `fenced`, like a lock. */
export class Assignment {
  /** Marks an argument of `txn.require`. It exists only in the type. */
  declare readonly '~ownership': true;
  /** The fencing token, which is higher than that of every earlier owner of the partition or attempt of the job. */
  readonly token: number;
  readonly #key: string;
  readonly #lease: Lease;
  readonly #deps: Worker['deps'];
  readonly #ending = new LazyAbortController();
  readonly #stopping = new LazyAbortController('observed');
  /** Unlike `#ending`, it does not abort while the assignment is held. */
  readonly #ended = new LazyAbortController();
  readonly #forgetHolding: (() => void) | undefined;
  #end: string | undefined;
  #observer: ((event: OwnershipEvent) => void) | undefined;
  #isStopRequested = false;

  static {
    defineHolder(
      this.prototype,
      (held) => #deps in held && { deps: held.#deps, signals: [held.#ended.signal, held.#lease.signal] },
    );
  }

  /**
   * @internal The assignment lasts while `key` has the modRevision `token`. `onGone` is called if an outage ends without
   * that key, and must abort the signals.
   */
  constructor(key: string, token: number, worker: Worker, onGone: () => void) {
    this.token = token;
    this.#key = key;
    this.#lease = worker.lease;
    this.#deps = worker.deps;
    this.#forgetHolding = worker.lease.outage?.add({
      guards: this.guards,
      onLost: (failure) => {
        this.#disown(failure ?? 'the job or partition was released during an outage');
        // After a failed check, the key may still exist, and only the end of the lease frees it.
        if (failure !== undefined) worker.end(lost(failure));
        onGone();
      },
    });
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

  /** @internal Implements the function `whenHeld`. */
  whenHeld(options: CallOptions): Promise<void> {
    return whenConfirmed(this.#lease, this, options, this.#ended.signal);
  }

  /** @internal */
  get guards(): readonly Guard[] {
    return [{ key: this.#key, token: this.token, waitMs: this.#lease.outage?.waitMs }];
  }

  /** @internal */
  get isEnded(): boolean {
    return this.#end !== undefined;
  }

  /** @internal Implements `Owned.hasUsedStop`. */
  get hasUsedStop(): boolean {
    return this.#stopping.wasUsed;
  }

  /** @internal Implements `Owned.observe` for one callback at a time. Applications listen to the signals. */
  observe(listener: (event: OwnershipEvent) => void): () => void {
    this.#observer = listener;
    if (this.#isStopRequested) listener('stop');
    return () => (this.#observer = undefined);
  }

  /** @internal Ends an assignment whose callback nothing waits for any longer. */
  remove(reason: string): void {
    this.end(reason);
    this.#observer?.('removal');
  }

  /** @internal Aborts `stopSignal`. */
  requestStop(reason: unknown): void {
    this.#stopping.abort(() => reason);
    this.#reportStop();
  }

  /** @internal Like `stop`, with a reason for which `isLockLost` is false. */
  windDown(reason: string): void {
    this.#ending.abort(() => stillHeld(reason));
    this.stop(reason);
    this.#reportStop();
  }

  /**
   * @internal Aborts both signals. The assignment stays held until `end`.
   * Applications return from the callback, or throw.
   */
  stop(reason: string): void {
    this.#ending.abort(() => withUnknownOutcome(lost(reason)));
    this.#stopping.abort(() => this.signal.reason);
  }

  /** @internal Applications return from the callback, or throw. */
  end(reason: string): void {
    this.#disown(reason);
    this.stop(reason);
    this.#observer?.('loss');
  }

  /** @internal Stops checking the key after outages, because this process has removed it. */
  forgetKey(): void {
    this.#forgetHolding?.();
  }

  #reportStop(): void {
    this.#isStopRequested = true;
    this.#observer?.('stop');
  }

  #disown(reason: string): void {
    this.#end ??= reason;
    this.forgetKey();
    this.#ended.abort(() => reason);
  }
}
