/** A latch stores its participant list and one empty key per participant, which `countDown` deletes. */
import { cmp, del, get, put } from '../../api/txn.ts';
import type { CallOptions } from '../../calls/caller.ts';
import { timeLeft, type TimeLeft } from '../../calls/waiting.ts';
import { revision } from '../../core/ids.ts';
import { describeWaits } from '../../calls/timeout-errors.ts';
import { invalid } from '../../core/numbers.ts';
import { CALL_OPTIONS, checkOptions } from '../../core/option-names.ts';
import { invalidArgument, type QuorateError } from '../../core/quorate-error.ts';
import type { KeyValue } from '../../wire/key-value.ts';
import { commitWithRetries, withRetries } from '../runtime/retry.ts';
import { untilRange } from '../runtime/range-mirror.ts';
import type { RecipeDeps } from '../runtime/recipe-deps.ts';
import { checkStringName } from '../runtime/arguments.ts';

/** The maximum number of participants, limited because a single transaction creates all their keys. */
const PARTICIPANTS_MAX = 100;

/**
 * A countdown latch that opens once each named participant has counted down. Its methods have no default timeout.
 *
 * @example
 * ```ts
 * const latch = client.latch('startup', ['db', 'cache']);
 * await latch.countDown('db');
 * await latch.wait();
 * ```
 */
export class Latch {
  static {
    describeWaits(this, 'latch', { countDown: 1, wait: 0, remove: 0 }, (self) => self.#deps);
  }

  readonly #deps: RecipeDeps;
  readonly #root: string;
  readonly #prefix: string;
  readonly #ids: readonly string[];

  /** @internal */
  constructor(deps: RecipeDeps, name: string, ids: readonly string[]) {
    checkStringName('the name of a latch', name);
    if (typeof ids !== 'object' || typeof ids?.[Symbol.iterator] !== 'function')
      throw invalid('the participants of a latch must be an array', ids);
    const distinct = [...new Set(ids)].sort();
    for (const id of distinct) checkStringName('a participant of a latch', id);
    if (distinct.length === 0 || distinct.length > PARTICIPANTS_MAX) {
      throw invalidArgument(`a latch needs 1 to ${PARTICIPANTS_MAX} participants, not ${distinct.length}`);
    }
    this.#deps = deps;
    this.#root = `latch/${name}`;
    this.#prefix = `latch/${name}/`;
    this.#ids = distinct;
  }

  /**
   * Counts down for the participant `id`. Resolves with false if it had already counted down. Rejects with
   * INVALID_ARGUMENT if `id` is not a participant, or if the latch exists with a different participant list.
   */
  async countDown(id: string, options: CallOptions = {}): Promise<boolean> {
    checkOptions('latch.countDown', options, CALL_OPTIONS);
    if (!this.#ids.includes(id)) {
      throw invalidArgument(`${id} is not a participant of the latch`);
    }
    const left = timeLeft(this.#deps.clock, options);
    await this.#setUp(left);
    const key = `${this.#prefix}${id}`;
    const txn = this.#deps.txn().if(cmp(key).value.equals('')).then(del(key));
    // If the key is gone after an attempt with an unknown outcome, assume that this attempt deleted it.
    return withRetries(this.#deps, left(), async (attempt, isInDoubt) => (await txn.commit(attempt)).ok || isInDoubt);
  }

  /** Resolves once all participants have counted down. Rejects with DEADLINE_EXCEEDED or CANCELED. */
  async wait(options: CallOptions = {}): Promise<void> {
    checkOptions('latch.wait', options, CALL_OPTIONS);
    const left = timeLeft(this.#deps.clock, options);
    await this.#setUp(left);
    // Check only the participants' keys: the prefix may also contain latches whose names extend this one.
    const isOpen = (keys: ReadonlyMap<string, KeyValue>): true | undefined =>
      this.#keys.every((key) => keys.get(key)?.value.length !== 0) || undefined;
    await untilRange(this.#deps, { prefix: this.#prefix }, left(), isOpen);
  }

  /** Deletes the latch, which wakes its current waiters. The next latch with this name starts closed. */
  async remove(options: CallOptions = {}): Promise<void> {
    checkOptions('latch.remove', options, CALL_OPTIONS);
    const left = timeLeft(this.#deps.clock, options);
    const read = this.#deps.txn().then(get(this.#root), ...this.#keys.map((key) => get(key)));
    const { results } = await commitWithRetries(this.#deps, left(), read);
    const [root, ...others] = results;
    if (!root || !isParticipantList(root.text())) return;
    const markers = others.flatMap((kv) => (kv?.value.length === 0 ? [kv.key] : []));
    // The condition keeps a retry from deleting a newer latch with the same name.
    const removal = this.#deps
      .txn()
      .if(cmp(this.#root).createRevision.equals(root.createRevision))
      .then(...[this.#root, ...markers].map((key) => del(key)));
    await commitWithRetries(this.#deps, left(), removal);
  }

  /** Creates the latch unless it exists. Throws INVALID_ARGUMENT if it exists with different participants. */
  async #setUp(left: TimeLeft): Promise<void> {
    const list = JSON.stringify(this.#ids);
    const puts = [put(this.#root, list), ...this.#keys.map((key) => put(key, ''))];
    // The participants' keys as last read. The transaction requires them to be unchanged, or absent on the first try.
    let seen: readonly (KeyValue | null)[] = [];
    for (;;) {
      const unchanged = this.#keys.map((key, index) =>
        cmp(key).modRevision.equals(seen[index]?.modRevision ?? revision(0)),
      );
      const txn = this.#deps
        .txn()
        .if(cmp(this.#root).absent(), ...unchanged)
        .then(...puts)
        .else(get(this.#root));
      const outcome = await commitWithRetries(this.#deps, left(), txn);
      if (outcome.ok) return;
      const [root] = outcome.results;
      if (root?.text() === list) return;
      if (root !== null && !isParticipantList(root.text())) throw occupied(root);
      if (root !== null) {
        throw invalidArgument('the latch exists with different participants: call remove() first, or use another name');
      }
      const read = this.#deps.txn().then(...this.#keys.map((key) => get(key)));
      seen = (await commitWithRetries(this.#deps, left(), read)).results;
      // Participant keys have empty values, so an empty key is left over from an earlier latch and may be reused. A key
      // with a value is application data, which must not be overwritten.
      const foreign = seen.find((kv) => kv !== null && kv.value.length > 0);
      if (foreign) throw occupied(foreign);
    }
  }

  get #keys(): readonly string[] {
    return this.#ids.map((id) => `${this.#prefix}${id}`);
  }
}

function isParticipantList(text: string): boolean {
  try {
    const list: unknown = JSON.parse(text);
    return Array.isArray(list) && list.length > 0 && list.every((id) => typeof id === 'string');
  } catch {
    return false;
  }
}

function occupied({ key }: KeyValue): QuorateError {
  const detail = `the key ${JSON.stringify(key)} is not a record of this latch: move it, or rename the latch`;
  return invalidArgument(detail);
}
