/**
 * Finds the start revision of a watch that is created before it is iterated. The responses to the client's other
 * requests provide that revision, so no request is added or delayed.
 */
import { isQuorateError } from '../core/quorate-error.ts';
import type { Request } from '../wire/request.ts';
import type { Caller, CallOptions, Writes } from './caller.ts';
import type { History } from './history.ts';

/** Where a watch must start, to deliver the writes that follow a request that was sent after its creation. */
export interface WatchStart {
  /** Undefined while no such request has ended. */
  readonly revision: number | undefined;
  /** True if the cluster's history was replaced since the first response, so that events may be lost. */
  readonly isLost: boolean;
  /** Resolves when the pending writes, which can still lower `revision`, have ended. Undefined if there are none. */
  settled(): Promise<unknown> | undefined;
}

/** The requests from the creation of a watch to the next response. Later requests have no earlier effects. */
interface Round {
  /** The first revision that can follow one of the requests, or be written by one. */
  first: number | undefined;
  /** `History.replacements` when `first` was set. */
  replacements: number;
  readonly pendingWrites: Set<Promise<void>>;
}

export class WatchStarts implements Caller {
  readonly #caller: Caller;
  readonly #history: Pick<History, 'seen' | 'replacements'>;
  /** All watches that wait for a response share this round, so the client keeps no state per watch. */
  #round: Round | undefined;

  constructor(caller: Caller, history: Pick<History, 'seen' | 'replacements'>) {
    this.#caller = caller;
    this.#history = history;
  }

  get writes(): Writes {
    return this.#caller.writes;
  }

  /** Records that a watch is created now. */
  mark(): WatchStart {
    const history = this.#history;
    const { seen = 0, replacements } = history;
    this.#round ??= { first: undefined, replacements, pendingWrites: new Set() };
    const round = this.#round;
    const isLost = (): boolean => round.first !== undefined && round.replacements !== history.replacements;
    return {
      get revision() {
        if (round.first === undefined || isLost()) return undefined;
        const knownBefore = replacements === history.replacements ? seen : 0;
        return Math.max(round.first, knownBefore + 1);
      },
      get isLost() {
        return isLost();
      },
      settled: () => (round.pendingWrites.size === 0 ? undefined : Promise.all(round.pendingWrites)),
    };
  }

  call<Result>(request: Request<Result>, options: CallOptions): Promise<Result> {
    const round = this.#round;
    if (round === undefined) return this.#caller.call(request, options);
    const decode: Request<Result>['decode'] = (reader) => {
      const result = request.decode(reader);
      const { revision } = reader;
      if (revision > 0) this.#record(round, request.hasWritten?.(result) === true ? revision : revision + 1);
      return result;
    };
    const response = this.#caller.call({ ...request, decode }, options);
    if (request.hasWritten === undefined) return response;
    const ended: Promise<void> = response.then(
      () => void round.pendingWrites.delete(ended),
      (error: unknown) => {
        round.pendingWrites.delete(ended);
        // The write may have any revision that the client had not seen.
        if (isQuorateError(error) && error.outcome !== 'notApplied') this.#record(round, 1);
      },
    );
    round.pendingWrites.add(ended);
    return response;
  }

  close(timeoutMs: number): Promise<void> {
    return this.#caller.close(timeoutMs);
  }

  #record(round: Round, revision: number): void {
    if (round.first === undefined) round.replacements = this.#history.replacements;
    round.first = Math.min(round.first ?? revision, revision);
    if (this.#round === round) this.#round = undefined;
  }
}
