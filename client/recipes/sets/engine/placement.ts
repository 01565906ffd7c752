/** Decides which worker tries a failing item next. Every worker computes the same answer from the same keys. */
import { type ItemFailure, TRIED_MAX } from '../../../../common/recipes/sets.ts';
import type { LeaseId } from '../../../core/ids.ts';
import type { SetBoard } from './set-board.ts';

interface Candidate {
  readonly id: LeaseId;
  readonly isSuspect: boolean;
  /** The worker is not blamed, and at most half of its items fail. */
  readonly isHealthy: boolean;
  readonly hung: ReadonlySet<string>;
  load: number;
}

export class Placement {
  readonly #candidates: readonly Candidate[];

  constructor(board: SetBoard) {
    this.#candidates = [...board.workers].map(([id, { stalled, hung }]) => {
      const { healthy, failing } = board.loadOf(id);
      const isHealthy = stalled !== true && failing <= healthy;
      return { id, isSuspect: board.isSuspect(id), isHealthy, hung: new Set(hung), load: healthy + failing };
    });
  }

  /** Returns the worker for a free item, and counts the item toward the load of that worker. */
  place(id: string, failure: ItemFailure | undefined): LeaseId | undefined {
    const { tried = [] } = failure ?? {};
    const tierOf = ({ id: worker, isSuspect, isHealthy }: Candidate): number => {
      if (isSuspect) return 3;
      // If no other worker is healthy, a move would only make the shares uneven.
      if (worker === tried.at(-1)) return 1;
      return isHealthy ? 0 : 2;
    };
    const [best] = this.#candidates
      .filter(({ hung }) => !hung.has(id))
      .sort((a, b) => tierOf(a) - tierOf(b) || tried.indexOf(a.id) - tried.indexOf(b.id) || a.load - b.load);
    if (best !== undefined) best.load += 1;
    return best?.id;
  }

  /** Whether the owner should pass a failing item on. Each worker tries an invalid value once, as its schema may be newer. */
  hasBetterWorker(owner: LeaseId, { kind, tried }: ItemFailure): boolean {
    if (this.#candidates.some(({ id, isSuspect }) => id === owner && isSuspect)) return true;
    const others = this.#candidates.filter(({ id, isHealthy }) => id !== owner && isHealthy);
    if (kind !== 'invalid') return others.length > 0;
    return tried.length < TRIED_MAX && others.some(({ id }) => !tried.includes(id));
  }
}
