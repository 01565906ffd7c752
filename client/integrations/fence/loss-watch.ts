import { assertNotLost } from '../../core/outage-options.ts';
import { isQuorateError } from '../../core/quorate-error.ts';
import { onAbort } from '../../lib/on-abort.ts';
import type { FencingGrant } from './claim.ts';

/** Detects that a grant is permanently lost, so that its transaction can never commit. */
export class LossWatch {
  /** The error of `assertHeld`, once the loss is known. */
  error: Error | undefined;
  readonly #grant: FencingGrant;
  readonly #forget: readonly (() => void)[];
  #interrupt: ((error: Error) => void) | undefined;

  constructor(grant: FencingGrant, signals: readonly AbortSignal[]) {
    this.#grant = grant;
    this.#forget = signals.map((signal) => onAbort(signal, () => this.check()));
  }

  /** Checks the grant now. After a pause of the process, `assertHeld` throws before any signal has aborted. */
  check(): void {
    try {
      assertNotLost(this.#grant);
    } catch (error) {
      if (isQuorateError(error, 'LEASE_AT_RISK')) return;
      this.error ??= error as Error;
      this.#interrupt?.(this.error);
    }
  }

  /** Settles like `work`, unless the loss comes first: then it calls `onLoss` and rejects. Calls must not overlap. */
  race<Result>(work: Promise<Result>, onLoss: () => void): Promise<Result> {
    return new Promise((resolve, reject) => {
      let isPending = true;
      this.#interrupt = (error) => {
        if (!isPending) return;
        isPending = false;
        reject(error);
        onLoss();
      };
      work.finally(() => (isPending = false)).then(resolve, reject);
      if (this.error !== undefined) this.#interrupt(this.error);
    });
  }

  close(): void {
    for (const forget of this.#forget) forget();
  }
}
