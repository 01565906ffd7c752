/**
 * The handle of an expiring lock. Another process can extend the lock beyond the handle's deadline, so the holder's release
 * must reach the cluster even if the handle is lost.
 */
import type { CallOptions } from '../../../calls/caller.ts';
import { timeLeft, withTimeout } from '../../../calls/waiting.ts';
import { CALL_OPTIONS, usableOptions } from '../../../core/option-names.ts';
import { isQuorateError, isUnavailable, type QuorateError } from '../../../core/quorate-error.ts';
import { onAbort } from '../../../lib/on-abort.ts';
import { grantRelease } from '../../../wire/grant-wire.ts';
import { isUnavailableOrBusy, withRetries } from '../../runtime/retry.ts';
import { Grant, type GrantArgs, type GrantState } from '../grant.ts';
import type { LockDuration } from './lock-duration.ts';

interface ExpiringGrantArgs extends Omit<GrantArgs, 'use' | 'keep'> {
  readonly deps: GrantArgs['deps'] & { readonly timeoutMs: number };
  readonly owner: string;
}

export class ExpiringGrant extends Grant {
  readonly #deps: ExpiringGrantArgs['deps'];
  readonly #duration: LockDuration;
  #isGivenUp = false;
  /** The release that follows the end of the handle. It continues through an outage of any length. */
  #lateRelease: Promise<boolean> | undefined;

  constructor(args: ExpiringGrantArgs, duration: LockDuration) {
    const { lease } = duration;
    const end = (isClean: boolean): unknown => isClean && duration.endAsGone('it was released');
    super({ ...args, use: { lease, isRetired: false, end }, keep: undefined });
    this.#deps = args.deps;
    this.#duration = duration;
    onAbort(lease.signal, () => this.#startLateRelease());
  }

  /** An expiring lock needs no keepalives, so it is never in `jeopardy`. */
  override get state(): GrantState {
    const state = super.state;
    return state === 'jeopardy' ? 'held' : state;
  }

  override async release(options: CallOptions = {}): Promise<boolean> {
    const { clock, logger, timeoutMs } = this.#deps;
    const usable = usableOptions(logger, 'grant.release', options, CALL_OPTIONS);
    const left = timeLeft(clock, { ...usable, timeout: usable.timeout ?? timeoutMs }, 1);
    this.#giveUp();
    return (await super.release(usable)) || this.#awaitLateRelease(left());
  }

  /** A lost handle stays an error even if the cluster still had the lock, because its signals may have stopped the callback. */
  override async leave(timeout: number): Promise<QuorateError | undefined> {
    const left = timeLeft(this.#deps.clock, { timeout }, 1);
    this.#giveUp();
    const loss = await super.leave(timeout);
    if (loss !== undefined) await this.#awaitLateRelease(left()).catch(() => undefined);
    return loss;
  }

  override toJSON(): object {
    return { ...super.toJSON(), owner: this.owner };
  }

  #giveUp(): void {
    this.#isGivenUp = true;
    this.#startLateRelease();
  }

  #startLateRelease(): void {
    const { lease, isGone } = this.#duration;
    if (!this.#isGivenUp || !lease.signal.aborted || isGone || this.#lateRelease !== undefined) return;
    this.#lateRelease = withRetries(this.#deps, { retryIf: isUnavailableOrBusy }, (options) =>
      this.#deps.caller.call(grantRelease(this.attempt), options),
    );
    // After a permanent error, the next call of `release` tries again.
    this.#lateRelease.catch(() => (this.#lateRelease = undefined));
  }

  async #awaitLateRelease(options: CallOptions): Promise<boolean> {
    this.#startLateRelease();
    if (this.#lateRelease === undefined) return false;
    return withTimeout(this.#deps.clock, options, this.#lateRelease).catch((error: unknown) => {
      if (isUnavailable(error) || isQuorateError(error, 'CLOSED')) return false;
      throw error;
    });
  }
}
