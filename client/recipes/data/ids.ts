import { shellWord } from '../../../common/format.ts';
import { integerIn } from '../../api/decimal.ts';
import { add, cmp, Condition, get } from '../../api/txn.ts';
import type { CallOptions } from '../../calls/caller.ts';
import { timeLeft, type TimeLeft } from '../../calls/waiting.ts';
import { checkInteger } from '../../core/numbers.ts';
import { describeTimeouts } from '../../calls/timeout-errors.ts';
import { CALL_OPTIONS, checkOptions } from '../../core/option-names.ts';
import { isQuorateError, QuorateError } from '../../core/quorate-error.ts';
import { withRetries } from '../runtime/retry.ts';
import type { RecipeDeps } from '../runtime/recipe-deps.ts';
import type { Reservations } from './reservations.ts';

/** Options of `client.ids`. */
export interface IdsOptions {
  /** How many IDs one write reserves, from 1 to 1,000,000,000. A process that ends leaves a gap. Default: 1,000. */
  readonly block?: number;
}

/** The unused IDs of a block, from `next` to `last`. */
export interface IdBlock {
  next: number;
  readonly last: number;
}

const BLOCK = 1_000;
const BLOCK_MAX = 1_000_000_000;

/**
 * Generates positive integers that are unique across all clients, and increasing within one client.
 *
 * @example
 * ```ts
 * const id = await client.ids('orders').next();
 * ```
 */
export class Ids {
  static {
    describeTimeouts(this, 'ids', { next: 0 }, (self) => self.#deps);
  }

  readonly #deps: RecipeDeps;
  readonly #blocks: Reservations<IdBlock>;
  readonly #key: string;
  /** Returns the counter's key with the client's namespace. */
  readonly #fullKey: () => string;
  readonly #size: number;

  /** @internal */
  constructor(
    deps: RecipeDeps,
    blocks: Reservations<IdBlock>,
    key: string,
    fullKey: () => string,
    options: IdsOptions,
  ) {
    checkOptions('client.ids', options, { block: true });
    const { block = BLOCK } = options;
    checkInteger('block', block, 1, BLOCK_MAX);
    this.#deps = deps;
    this.#blocks = blocks;
    this.#key = key;
    this.#fullKey = fullKey;
    this.#size = block;
  }

  /**
   * Returns the next ID. It needs the cluster only when a block is used up, and then has the client's timeout.
   *
   * @throws STALE_COUNTER after a restore or a forced recovery, until an operator has raised the counter.
   */
  async next(options: CallOptions = {}): Promise<number> {
    checkOptions('ids.next', options, CALL_OPTIONS);
    const id = this.#take();
    if (id !== undefined) return id;
    const { clock, timeoutMs } = this.#deps;
    const whole = { signal: options.signal, timeout: options.timeout ?? timeoutMs };
    const left = timeLeft(clock, whole);
    return this.#blocks.queue.run(this.#key, async () => this.#take() ?? this.#reserve(left), whole);
  }

  #take(): number | undefined {
    const block = this.#blocks.byName.get(this.#key);
    if (block === undefined || block.next > block.last) return undefined;
    block.next += 1;
    return block.next - 1;
  }

  /** Reserves a block and takes its first ID. Repeating an addition with an unknown outcome only leaves a gap. */
  async #reserve(left: TimeLeft): Promise<number> {
    const raise = (delta: number): Promise<number> =>
      withRetries(this.#deps, left(), (attempt) => this.#add(delta, attempt));
    const issued = this.#blocks.byName.get(this.#key)?.last ?? 0;
    let last = await raise(this.#size);
    // The counter was set back, or the backup lacked it. Skip the IDs that this client has issued.
    if (last - this.#size < issued) last = await raise(Math.max(0, issued - last) + this.#size);
    const first = last - this.#size + 1;
    this.#blocks.byName.set(this.#key, { next: first + 1, last });
    return first;
  }

  async #add(delta: number, options: CallOptions): Promise<number> {
    try {
      return await this.#addUnlessStale(delta, options);
    } catch (error) {
      // etcd has no addition in a transaction, and records no recoveries.
      if (!isQuorateError(error, 'UNSUPPORTED') || this.#deps.isExactlyOnce()) throw error;
      return (await this.#deps.kv.add(this.#key, delta, options)).value;
    }
  }

  /**
   * Adds `delta` to the counter, unless it was last written before a recovery. One transaction does both, because any
   * write counts as the operator's, and a recovery could come between a separate check and the addition.
   */
  async #addUnlessStale(delta: number, options: CallOptions): Promise<number> {
    const key = this.#key;
    const { ok: isStale, results } = await this.#deps
      .txn()
      .if(cmp(key).exists(), new Condition({ key, is: 'less', target: 'recovery' }))
      .then(get(key))
      .else(add(key, delta))
      .commit(options);
    if (!isStale) return results[0].value;
    const fullKey = shellWord(this.#fullKey());
    const detail =
      `a restore or a forced recovery may have set the counter ${fullKey} back, to ${integerIn(results[0])}. ` +
      `Raise it above every ID that was ever reserved: \`quoratectl add ${fullKey} AMOUNT\`. ` +
      'Also raise the counters that the recovered data lacks, or they start again at 1';
    throw new QuorateError('STALE_COUNTER', { detail });
  }
}
