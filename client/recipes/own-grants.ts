/**
 * What is held or waited for through one object, which must not be made to wait for itself. Known here and not to the
 * cluster: there something may be left of a call that has failed, and nobody holds that.
 */
import { QuorateError } from '../core/quorate-error.js';
import type { Grant } from '../grant/grant.js';

export class OwnGrants {
  readonly #open = { shared: 0, exclusive: 0 };
  /** Says what is taken, and what to do instead. */
  readonly #refusal: string;

  constructor(refusal: string) {
    this.#refusal = refusal;
  }

  /** Rejects with GRANT_OWNED before anything is asked for. */
  async take<Result extends Grant | null>(mode: 'shared' | 'exclusive', ask: () => Promise<Result>): Promise<Result> {
    const open = this.#open;
    if (open.exclusive > 0 || (mode === 'exclusive' && open.shared > 0)) {
      throw new QuorateError('GRANT_OWNED', { detail: this.#refusal });
    }
    let isOpen = true;
    const end = (): void => {
      if (isOpen) open[mode] -= 1;
      isOpen = false;
    };
    open[mode] += 1;
    try {
      const grant = await ask();
      if (grant === null) end();
      else grant.whenOver(end);
      return grant;
    } catch (error) {
      end();
      throw error;
    }
  }
}
