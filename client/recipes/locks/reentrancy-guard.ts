/**
 * Counts the locks without a callback that one lock object holds or awaits, to reject a call that may deadlock with them.
 * The check is local because the cluster may still have the acquire request of a failed call, which must not count.
 */
import { QuorateError } from '../../core/quorate-error.ts';
import type { Grant } from './grant.ts';

export class ReentrancyGuard {
  readonly #open = { shared: 0, exclusive: 0 };
  /** The detail of the GRANT_OWNED error. */
  readonly #refusal: string;

  constructor(refusal: string) {
    this.#refusal = refusal;
  }

  /** Throws GRANT_OWNED if `mode` conflicts with a counted lock. */
  assertFree(mode: 'shared' | 'exclusive'): void {
    const open = this.#open;
    if (open.exclusive > 0 || (mode === 'exclusive' && open.shared > 0)) {
      throw new QuorateError('GRANT_OWNED', { detail: this.#refusal });
    }
  }

  /** Calls `acquire` and counts its lock, or rejects with GRANT_OWNED if `mode` conflicts with a counted lock. */
  async take<Result extends Grant | null>(
    mode: 'shared' | 'exclusive',
    acquire: () => Promise<Result>,
  ): Promise<Result> {
    this.assertFree(mode);
    const open = this.#open;
    let isOpen = true;
    const end = (): void => {
      if (isOpen) open[mode] -= 1;
      isOpen = false;
    };
    open[mode] += 1;
    try {
      const grant = await acquire();
      if (grant === null) end();
      else grant.whenOver(end);
      return grant;
    } catch (error) {
      end();
      throw error;
    }
  }
}
