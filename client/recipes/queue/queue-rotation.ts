/**
 * Rotates the jobs of a quiet queue among its consumers. The server fills the free slot with the lowest key, which would
 * always be slot 0 of the same consumer. After a job, the consumer therefore renames that key so that it sorts last
 * among the keys of slot 0.
 */
import { formatSlot, type QueueKeys } from '../../../common/recipes/queue.ts';
import { cmp, del, get, type Op, put } from '../../api/txn.ts';
import { ChangeSignal } from '../../calls/change-signal.ts';
import { pause } from '../../calls/waiting.ts';
import type { RangeMirror } from '../runtime/range-mirror.ts';
import type { Worker } from '../workers/worker.ts';
import { commitUnlessFull } from './queue-routing.ts';

/** The shortest time between two renames, which bounds their cost on a busy queue. */
const TURN_MS = 1_000;
const REVISION_DIGITS = 16;

export class QueueRotation {
  readonly #worker: Worker;
  readonly #prefix: string;
  readonly #changes: ChangeSignal;
  /** The renamed keys that may exist: the last one, and one whose write is in flight. */
  #renamed: readonly string[] = [];
  #emptiedAt: number | undefined;

  constructor(worker: Worker, keys: QueueKeys) {
    this.#worker = worker;
    this.#prefix = `${keys.idle}${formatSlot(0)}/`;
    this.#changes = new ChangeSignal(worker.deps.clock);
  }

  run(consumers: RangeMirror): Promise<never> {
    return this.#worker.repeat(this.#changes, () => this.#step(consumers.keys.size));
  }

  onEmptied(slot: number, revision: number): void {
    if (slot !== 0) return;
    this.#emptiedAt = revision;
    this.#changes.notify();
  }

  /** Returns the operations that delete the renamed keys of `slots`. */
  deleteOps(slots: readonly number[]): readonly Op<unknown>[] {
    return slots.includes(0) ? this.#renamed.map((key) => del(key)) : [];
  }

  async #step(consumerCount: number): Promise<void> {
    if (this.#emptiedAt === undefined) return;
    if (consumerCount > 1) await this.#rename(this.#emptiedAt);
    await pause(this.#worker.deps.clock, TURN_MS, this.#worker.signal);
  }

  async #rename(revision: number): Promise<void> {
    const { lease, deps } = this.#worker;
    const from = this.#prefix + lease.id;
    const to = `${this.#prefix}~${String(revision).padStart(REVISION_DIGITS, '0')}/${lease.id}`;
    const earlier = this.#renamed;
    const txn = deps
      .txn()
      .if(cmp(from).exists())
      .then(put(to, `${lease.id}/${formatSlot(0)}`, { lease: lease.id }), del(from), ...this.deleteOps([0]))
      // A request with an unknown outcome may have renamed the key already.
      .else(get(to));
    this.#emptiedAt = undefined;
    this.#renamed = [...earlier, to];
    const result = await commitUnlessFull(this.#worker, txn);
    this.#renamed = result === undefined || result.results[0] === null ? earlier : [to];
  }
}
