/** Sends a worker's writes to the keys of its set. A write that an alarm refuses must not hold up the worker's other writes. */
import { encodeFailure, hasLastingWait, type ItemFailure } from '../../../../common/recipes/sets.ts';
import { cmp, type Condition, del, type Op, put } from '../../../api/txn.ts';
import { pause } from '../../../calls/waiting.ts';
import { revision } from '../../../core/ids.ts';
import { messageOf } from '../../../core/quorate-error.ts';
import { warnEveryMinute } from '../../../lib/logger.ts';
import type { RangeMirror } from '../../runtime/range-mirror.ts';
import { isTransient, withRetries } from '../../runtime/retry.ts';
import { ALARM_PAUSE_MS, isAlarm, type Worker } from '../../workers/worker.ts';
import type { Assignment } from '../../workers/assignment.ts';
import type { SetBoard } from './set-board.ts';
import { failureKey, ownerKey, workerKey } from './set-keys.ts';

interface Ownership {
  readonly id: string;
  readonly assignment: Pick<Assignment, 'token'>;
}

type WriteKind = 'record' | 'failures' | 'recoveries' | 'release' | 'claim';

/** Returns the condition that the item of `run` has not been released or claimed again since. */
export function isStillOwned(prefix: string, { id, assignment }: Ownership): Condition {
  return cmp(ownerKey(prefix, id)).modRevision.equals(revision(assignment.token));
}

/** Stores the failure of `run` on a worker that is stopping, and so makes no further step. */
export async function storeLastFailure(
  worker: Worker,
  prefix: string,
  run: Ownership,
  failure: ItemFailure,
): Promise<void> {
  const { deps, lease } = worker;
  const txn = deps
    .txn()
    .if(isStillOwned(prefix, run))
    .then(putFailure(worker, prefix, run.id, failure));
  await txn.commit({ signal: lease.signal, timeout: deps.timeoutMs });
}

function putFailure({ lease }: Worker, prefix: string, id: string, failure: ItemFailure): Op<unknown> {
  return put(failureKey(prefix, id), encodeFailure(failure), hasLastingWait(failure) ? {} : { lease });
}

/**
 * Each method resolves with false if it had nothing to write, or an alarm prevents that. Otherwise a change of `copy` follows,
 * even if a comparison has failed, because `copy` is then outdated.
 */
export class SetWriter {
  readonly #worker: Worker;
  readonly #prefix: string;
  readonly #copy: RangeMirror;
  readonly #board: SetBoard;
  readonly #onResume: () => void;
  readonly #paused = new Set<WriteKind>();

  /** `onResume` is called when a refused write may be sent again. */
  constructor(worker: Worker, prefix: string, copy: RangeMirror, board: SetBoard, onResume: () => void) {
    this.#worker = worker;
    this.#prefix = prefix;
    this.#copy = copy;
    this.#board = board;
    this.#onResume = onResume;
  }

  record(text: string): Promise<boolean> {
    const { lease } = this.#worker;
    const key = workerKey(this.#prefix, lease.id);
    return this.#commit('record', [cmp(key).exists()], [put(key, text, { lease })]);
  }

  /** A full store refuses failures, but not their deletion. A deletion of an absent key changes nothing, so it needs the comparison. */
  async failures(failures: ReadonlyMap<string, ItemFailure | undefined>): Promise<boolean> {
    const prefix = this.#prefix;
    const recovered = [...failures].flatMap(([id, failure]) => (failure ? [] : failureKey(prefix, id)));
    const puts = [...failures].flatMap(([id, failure]) =>
      failure ? putFailure(this.#worker, prefix, id, failure) : [],
    );
    const areStored = recovered.map((key) => cmp(key).exists());
    const isDeleting = await this.#commit(
      'recoveries',
      areStored,
      recovered.map((key) => del(key)),
    );
    return (await this.#commit('failures', [], puts)) || isDeleting;
  }

  release(runs: readonly Ownership[]): Promise<boolean> {
    const areOwned = runs.map((run) => isStillOwned(this.#prefix, run));
    const deletes = runs.map(({ id }) => del(this.#ownerKey(id)));
    return this.#commit('release', areOwned, deletes);
  }

  /** Takes items that are free, or gives the worker's own a new token. */
  claim(ids: readonly string[]): Promise<boolean> {
    const { lease } = this.#worker;
    // The decision was made on the board. The copy may be newer, and show another worker's claim.
    const areUnchanged = ids.map((id) => {
      const { owner } = this.#board.entry(id);
      return owner === undefined
        ? cmp(this.#ownerKey(id)).absent()
        : cmp(owner.key).modRevision.equals(owner.modRevision);
    });
    const puts = ids.map((id) => put(this.#ownerKey(id), '', { lease }));
    return this.#commit('claim', areUnchanged, puts);
  }

  #ownerKey(id: string): string {
    return ownerKey(this.#prefix, id);
  }

  async #commit(kind: WriteKind, conditions: readonly Condition[], ops: readonly Op<unknown>[]): Promise<boolean> {
    const { deps, signal } = this.#worker;
    const { clock, logger } = deps;
    if (ops.length === 0 || this.#paused.has(kind)) return false;
    const txn = deps
      .txn()
      .if(...conditions)
      .then(...ops);
    try {
      const result = await withRetries(deps, { signal, retryIf: isTransient }, (options) => txn.commit(options));
      if (result.ok) this.#copy.expectWrite(result.revision);
      return true;
    } catch (error) {
      signal.throwIfAborted();
      if (!isAlarm(error)) throw error;
      const resume = (): void => {
        this.#paused.delete(kind);
        this.#onResume();
      };
      this.#paused.add(kind);
      pause(clock, ALARM_PAUSE_MS, signal).then(resume, () => undefined);
      warnEveryMinute(logger, clock.now(), `${this.#worker.name} waits for an alarm to be cleared`, messageOf(error));
      return false;
    }
  }
}
