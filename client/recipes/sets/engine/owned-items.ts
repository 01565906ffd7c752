/** The items of one worker. It starts and ends their runs as the board changes, and lists the writes that they need. */
import { type ItemFailure, TRIED_MAX } from '../../../../common/recipes/sets.ts';
import { waitAtMost } from '../../../calls/waiting.ts';
import { POLICIES } from '../../../core/callback-fate.ts';
import { messageOf } from '../../../core/quorate-error.ts';
import { BATCH_OPS } from '../../workers/worker.ts';
import { releaseEarly } from './early-release.ts';
import { ItemRun, type RunHost } from './item-run.ts';
import { Placement } from './placement.ts';
import type { SetBoard } from './set-board.ts';

/** An item tries another worker after this many errors in a row on one. The number grows once all workers have tried it. */
const ERRORS_PER_WORKER = { min: 3, max: 128 } as const;

export class OwnedItems {
  /** In the order of their claims. */
  readonly runs = new Map<string, ItemRun>();
  readonly #host: RunHost;
  readonly #board: SetBoard;
  /** The runs whose function has been signaled to return, or has ended without its key being released yet. */
  readonly #leaving = new Set<ItemRun>();
  /** The healthy runs among `#leaving` that go to another worker. */
  readonly #moving = new Set<ItemRun>();
  /** The runs among `#leaving` that start again on this worker. */
  readonly #restarting = new WeakSet<ItemRun>();
  readonly #ended = { toRelease: new Set<ItemRun>(), toRestart: new Set<ItemRun>() };
  /** The items whose stored failure may differ from what this worker knows. */
  readonly #unstored = new Set<string>();
  /** The items whose run has changed since the last `moveFailing`. The board shows only the failures that are stored. */
  readonly #changedRuns = new Set<string>();

  /** `onChange` is called when the worker has something to write. */
  constructor(host: Omit<RunHost, 'onChange' | 'isWorker' | 'isStored'>, board: SetBoard, onChange: () => void) {
    this.#board = board;
    this.#host = {
      ...host,
      isWorker: (lease) => board.workers.has(lease),
      isStored: (id, failure) => isSameFailure(failure, board.entry(id).failure),
      onChange: (id) => {
        const run = this.runs.get(id);
        if (run?.assignment.isEnded === true) this.#leave(run);
        this.#unstored.add(id);
        this.#changedRuns.add(id);
        onChange();
      },
    };
  }

  /** Follows a change of an item on the board. Returns whether the worker has got the item. */
  follow(id: string): boolean {
    const { worker, spec, source } = this.#host;
    const { owner, failure, exists } = this.#board.entry(id);
    const known = this.runs.get(id);
    if (known !== undefined && known.assignment.token !== owner?.modRevision) {
      known.end(`the ${spec.noun} was released`);
      this.#leaving.delete(known);
      this.runs.delete(id);
    }
    if (known !== undefined) this.#classify(known);
    const isMine = owner !== undefined && owner.lease === worker.lease.id;
    // No lease removes the lasting wait of a deleted item. Beyond the limits of the source, the item may exist.
    const isLeftOver = !exists && failure !== undefined && failure.lease === undefined && source.problem === undefined;
    if (isMine || isLeftOver || failure?.lease === worker.lease.id) this.#unstored.add(id);
    if (!isMine || this.runs.has(id)) return false;
    worker.deps.tokenMonitor.assigned(owner.modRevision);
    const run = new ItemRun(this.#host, id, owner.modRevision, failure);
    this.runs.set(id, run);
    if (!exists) this.restart(id);
    return true;
  }

  /** Stops an item whose value has changed, or that is gone. If it exists afterward, it starts again with a new token. */
  restart(id: string): void {
    const run = this.runs.get(id);
    if (run === undefined) return;
    run.recover();
    if (this.#leaving.has(run)) return;
    this.#restarting.add(run);
    this.#handOver(run, this.#host.source.has(id) ? 'the value of the item has changed' : 'the item was deleted');
  }

  /** Hands over the newest healthy items beyond `keep`, except the pinned ones. */
  keepOnly(keep: number, isPinned: (id: string) => boolean): void {
    const board = this.#board;
    const { worker, spec } = this.#host;
    const counts = ({ id }: ItemRun): boolean => board.entry(id).exists && !board.entry(id).isFailing;
    const surplus = board.loadOf(worker.lease.id).healthy - this.#moving.size - keep;
    if (surplus <= 0) return;
    const isStaying = (run: ItemRun): boolean => !this.#leaving.has(run) || this.#restarting.has(run);
    const staying = [...this.runs.values()].filter((run) => counts(run) && isStaying(run) && !isPinned(run.id));
    for (const run of staying.slice(-surplus)) {
      if (this.#restarting.delete(run)) this.#classify(run);
      else this.#handOver(run, `the ${spec.noun} is moving to another worker`);
    }
  }

  /** Ends those of `ids` that wait for their next run, and should have it on another worker. Their failure must be stored. */
  moveFailing(ids: Iterable<string>): void {
    const board = this.#board;
    const { worker, spec } = this.#host;
    let placement: Placement | undefined;
    const candidates = new Set([...ids, ...this.#changedRuns]);
    this.#changedRuns.clear();
    for (const id of candidates) {
      const run = this.runs.get(id);
      const { failure: stored } = board.entry(id);
      if (run?.failure === undefined || stored === undefined || !run.isWaiting || this.#leaving.has(run)) continue;
      const { failure, failuresHere } = run;
      const movesAtOnce = failure.kind === 'invalid' || board.isSuspect(worker.lease.id);
      const errorsMax = movesAtOnce ? 1 : errorsBeforeMove(failure.failures - failuresHere, board.workers.size);
      if (failure.wait !== undefined || failuresHere < errorsMax) continue;
      placement ??= new Placement(board);
      if (!placement.hasBetterWorker(worker.lease.id, failure)) continue;
      if (stored.failures === failure.failures) run.end(`the ${spec.noun} is moving to another worker`);
      else run.publish();
    }
  }

  /** Returns the next failures to store, with undefined for one to delete. */
  unstoredFailures(): ReadonlyMap<string, ItemFailure | undefined> {
    const writes = new Map<string, ItemFailure | undefined>();
    for (const id of this.#unstored) {
      if (writes.size === BATCH_OPS) break;
      const { failure: stored, exists } = this.#board.entry(id);
      const run = this.runs.get(id);
      const known = run?.published;
      // The other workers remember an orphan for a while, unless they see its key again.
      if (run !== undefined && stored?.isOrphan === true) writes.set(id, known ?? stored);
      else if (run !== undefined && !isSameFailure(known, stored)) writes.set(id, known);
      else if (run === undefined && !exists && stored !== undefined) writes.set(id, undefined);
      else this.#unstored.delete(id);
    }
    return writes;
  }

  /**
   * Returns the next ended runs whose keys must be deleted, or written again because the item restarts. With `awaitsFailures`,
   * it omits those whose failure may not be stored yet.
   */
  ended(isRestart: boolean, awaitsFailures: boolean): readonly ItemRun[] {
    const runs: ItemRun[] = [];
    for (const run of isRestart ? this.#ended.toRestart : this.#ended.toRelease) {
      if (awaitsFailures && this.#unstored.has(run.id)) continue;
      if (runs.push(run) === BATCH_OPS) break;
    }
    return runs;
  }

  /** Stops all items, and waits for their functions. The revocation of the lease then releases the remaining ones. */
  async stopAll(): Promise<void> {
    const { worker, spec } = this.#host;
    const runs = [...this.runs.values()];
    for (const { assignment } of runs) assignment.windDown('the worker is stopping');
    const drained = new AbortController();
    if (spec.policy.releasesEarly && worker.stopSignal.aborted)
      releaseEarly(worker, spec.prefix, runs, drained.signal).catch((error: unknown) => {
        if (!drained.signal.aborted)
          worker.warn(`its items move only when all have stopped: ${messageOf(error)}`, error);
      });
    await worker.drain(
      this.#stopTimeout,
      runs.map(({ running }) => running),
    );
    drained.abort();
    for (const run of runs) run.end('the worker has stopped');
  }

  get #stopTimeout(): number {
    const { worker, spec } = this.#host;
    return worker.stopTimeout ?? POLICIES[spec.noun].stopTimeout;
  }

  #leave(run: ItemRun): void {
    this.#leaving.add(run);
    this.#classify(run);
  }

  /** Updates `#moving` and `#ended` after a change of a run or its entry, so that no step visits all leaving runs. */
  #classify(run: ItemRun): void {
    const { exists, isFailing } = this.#board.entry(run.id);
    const isLeaving = this.#leaving.has(run);
    const isEnded = isLeaving && run.assignment.isEnded;
    const restarts = exists && this.#restarting.has(run);
    const place = (runs: Set<ItemRun>, belongs: boolean): unknown => (belongs ? runs.add(run) : runs.delete(run));
    place(this.#moving, isLeaving && !restarts && exists && !isFailing);
    place(this.#ended.toRestart, isEnded && restarts);
    place(this.#ended.toRelease, isEnded && !restarts);
  }

  #handOver(run: ItemRun, reason: string): void {
    const { worker, spec } = this.#host;
    const { deps, signal } = worker;
    this.#leave(run);
    run.assignment.windDown(reason);
    void waitAtMost(deps.clock, this.#stopTimeout, run.running, signal).then(() => {
      // A stopping worker waits for all its functions itself.
      if (!signal.aborted) run.end(`the ${spec.noun} was handed over`);
    });
  }
}

/** Each move costs several writes, so an item that fails everywhere moves ever more rarely. */
function errorsBeforeMove(earlierFailures: number, workerCount: number): number {
  const { min, max } = ERRORS_PER_WORKER;
  return earlierFailures < min * Math.min(workerCount, TRIED_MAX) ? min : Math.min(earlierFailures, max);
}

function isSameFailure(a: ItemFailure | undefined, b: ItemFailure | undefined): boolean {
  return a?.failures === b?.failures && a?.error === b?.error && a?.wait?.version === b?.wait?.version;
}
