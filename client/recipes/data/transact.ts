/** Optimistic transactions: reads come from one revision, and the commit checks that none of the read keys changed. */
import { changing } from '../../api/kv.ts';
import { checkBytes, checkKey } from '../../api/requests.ts';
import { cmp, del, Op, put, type PutOptions, type Ownership } from '../../api/txn.ts';
import type { CallOptions } from '../../calls/caller.ts';
import { type TimeLeft, withTimeout } from '../../calls/waiting.ts';
import { type Revision, revision } from '../../core/ids.ts';
import { deadlineAfter, invalid } from '../../core/numbers.ts';
import { CALL_OPTIONS, checkOptions, type NamesOf } from '../../core/option-names.ts';
import { invalidArgument, isQuorateError, QuorateError } from '../../core/quorate-error.ts';
import { runCallback } from '../../calls/timeout-errors.ts';
import type { RecipeDeps } from '../runtime/recipe-deps.ts';
import { type Bytes, bufferFrom } from '../../wire/bytes.ts';
import { KeyValue } from '../../wire/key-value.ts';
import type { RangeResult } from '../../wire/kv-responses.ts';
import type { Conflict } from './contention.ts';
import { Turns } from './turns.ts';

/** The most keys that one attempt may read, and write. No member accepts more, and `--max-txn-ops` is usually lower. */
const KEYS_MAX = 65_536;
/** A function that takes longer passes its turn on, because it may be waiting for a later update of its key. */
const TURN_MS = 250;
/** A failed commit reads the revisions of this many keys, to find the contended one. */
const PROBES_MAX = 16;
const PUT_OPTIONS = { lease: true, ttl: true, keepLease: true, keepValue: true } as const;
const TRANSACT_OPTIONS: NamesOf<TransactOptions> = { ...CALL_OPTIONS, sharedBackoff: true };
const NO_REVISION = revision(0);

/** The options of `client.transact`. */
export interface TransactOptions extends CallOptions {
  /**
   * Lets the client's waiting transactions on a key back off together while they are too many to finish in time. More calls
   * then succeed if dozens of clients contend for the key, but fewer can if only a few do. Default: false.
   */
  readonly sharedBackoff?: boolean;
}

/** One attempt of `client.transact`. Its methods throw INVALID_ARGUMENT after the function has returned. */
export class Transaction {
  readonly #deps: RecipeDeps;
  readonly #left: TimeLeft;
  readonly #onRequired: (grant: Ownership) => void;
  /** Both maps are indexed by the key's bytes as latin1 text. */
  readonly #reads = new Map<string, Promise<KeyValue | null>>();
  readonly #writes = new Map<string, { readonly op: Op<unknown>; readonly entry: KeyValue | null }>();
  readonly #required = new Set<Ownership>();
  /** The revision of the first read, at which all others run. */
  #snapshot: Promise<Revision> | undefined;
  #isOver = false;
  /** @internal Whether a read failed because the snapshot was compacted while the function ran. */
  isCompacted = false;
  /** @internal A key that this attempt would have written, and another has changed first. */
  conflict: Buffer | undefined;

  /** @internal */
  constructor(deps: RecipeDeps, left: TimeLeft, onRequired: (grant: Ownership) => void) {
    this.#deps = deps;
    this.#left = left;
    this.#onRequired = onRequired;
  }

  /** Returns a key's entry, or null if it is absent. An entry that this transaction wrote has revisions and version 0. */
  async get(key: Bytes): Promise<KeyValue | null> {
    checkOptions('tx.get', arguments[1], {});
    const id = this.#idOf(key, this.#reads);
    const written = this.#writes.get(id);
    if (written !== undefined) return written.entry;
    return this.#reads.getOrInsertComputed(id, () =>
      this.#read(key).catch((error: unknown) => {
        this.isCompacted ||= isQuorateError(error, 'COMPACTED');
        throw error;
      }),
    );
  }

  /** Writes a key when the transaction commits. */
  put(key: Bytes, value: Bytes, options: Omit<PutOptions, 'prevKv'> = {}): void {
    checkOptions('tx.put', options, PUT_OPTIONS);
    const id = this.#idOf(key, this.#writes);
    checkBytes('value', value);
    const entry = new KeyValue(bufferFrom(key), bufferFrom(value), NO_REVISION, NO_REVISION, 0, undefined);
    this.#writes.set(id, { op: put(key, value, options), entry });
  }

  /** Deletes a key when the transaction commits. */
  delete(key: Bytes): void {
    checkOptions('tx.delete', arguments[1], {});
    this.#writes.set(this.#idOf(key, this.#writes), { op: del(key), entry: null });
  }

  /**
   * Makes the commit depend on locks, permits, terms, partitions or jobs of this client, like {@link Txn.require}. If one
   * is no longer held, nothing is written, and `transact` rejects with FENCED or GRANT_LOST without another attempt.
   * With `outageGrace`, the default timeout becomes the TTL plus the grace. Call it before the function's first `await`.
   */
  require(...grants: readonly Ownership[]): void {
    this.#assertOpen();
    for (const grant of grants) {
      if (typeof grant?.assertHeld !== 'function') throw invalid('tx.require takes a held lock', grant);
      this.#required.add(grant);
      this.#onRequired(grant);
    }
  }

  /** @internal */
  end(): void {
    this.#isOver = true;
  }

  /** @internal */
  writes(key: Buffer): boolean {
    return this.#writes.has(key.toString('latin1'));
  }

  /** @internal Returns false if another client changed a key that this attempt read. */
  async commit(): Promise<boolean> {
    const reads = await Promise.all(
      [...this.#reads].map(async ([id, read]) => ({ key: Buffer.from(id, 'latin1'), at: (await read)?.modRevision })),
    );
    const txn = this.#deps.txn().require(...this.#required);
    // Reads from one revision are consistent without comparisons.
    if (this.#writes.size === 0) return this.#required.size === 0 || (await txn.commit(this.#left())).ok;
    const ops = [...this.#writes.values()].map(({ op }) => op);
    const unchanged = reads.map(({ key, at = NO_REVISION }) => cmp(key).modRevision.equals(at));
    const updated = reads.filter(({ key }) => this.writes(key)).slice(0, PROBES_MAX);
    const { ok, results } = await txn
      .if(...unchanged)
      .then(...ops)
      .else(...updated.map(({ key }) => probe(key)))
      .commit(this.#left());
    if (!ok) this.conflict = updated.find(({ at }, index) => results[index]?.entries[0]?.modRevision !== at)?.key;
    return ok;
  }

  async #read(key: Bytes): Promise<KeyValue | null> {
    const { kv } = this.#deps;
    if (this.#snapshot !== undefined) return kv.get(key, { revision: await this.#snapshot, ...this.#left() });
    const first = kv.list(key, this.#left());
    this.#snapshot = first.then((result) => result.revision);
    await this.#snapshot;
    return (await first).entries[0] ?? null;
  }

  #assertOpen(): void {
    if (this.#isOver) throw invalidArgument('the transaction has ended: await all its calls inside the function');
  }

  #idOf(key: Bytes, known: ReadonlyMap<string, unknown>): string {
    this.#assertOpen();
    checkKey(key);
    const id = bufferFrom(key).toString('latin1');
    if (known.size < KEYS_MAX || known.has(id)) return id;
    throw new QuorateError('TOO_MANY_OPS', {
      detail: `a transaction can read and write at most ${KEYS_MAX} keys each`,
    });
  }
}

export async function transact<Result>(
  deps: RecipeDeps,
  run: (transaction: Transaction) => Result | Promise<Result>,
  options: TransactOptions,
): Promise<Result> {
  checkOptions('client.transact', options, TRANSACT_OPTIONS);
  if (typeof run !== 'function') throw invalid('client.transact needs a function to run', run);
  const { sharedBackoff = false } = options;
  const { left, onRequired } = startDeadline(deps, options);
  const { clock } = deps;
  const turns = new Turns(deps, left, sharedBackoff);
  const runFunction = (transaction: Transaction): Promise<Result> => {
    const turn = turns.current;
    const timer = turn && clock.setTimer(turn.pass, TURN_MS);
    const running = runCallback(() => (turn ? changing.run(transaction, () => run(transaction)) : run(transaction)));
    return withTimeout(clock, left(), running, 'the function did not return in time').finally(() => {
      timer?.cancel();
      transaction.end();
      // The waiting transactions probably leave the key alone too, as when the last seat is sold.
      const { timeout } = left();
      const isInTime = timeout === undefined || timeout > 1;
      if (turn !== undefined && isInTime && !transaction.writes(turn.key)) turns.releaseWaiting();
    });
  };
  try {
    for (let attempts = 1; ; attempts += 1) {
      const transaction = new Transaction(deps, left, onRequired);
      const startedAt = clock.now();
      let conflict: Conflict | undefined;
      try {
        const result = await runFunction(transaction);
        const returnedAt = clock.now();
        if (await transaction.commit()) {
          turns.recordCommit();
          return result;
        }
        const key = transaction.conflict;
        if (key !== undefined)
          conflict = { key, functionMs: returnedAt - startedAt, commitMs: clock.now() - returnedAt };
      } catch (error) {
        if (!transaction.isCompacted) throw error;
      }
      await turns.awaitRetry(attempts, conflict);
    }
  } finally {
    turns.leave();
  }
}

/** Starts the timeout of a call. A required lock with `outageGrace` extends the default timeout. */
function startDeadline(
  deps: RecipeDeps,
  options: CallOptions,
): { readonly left: TimeLeft; readonly onRequired: (grant: Ownership) => void } {
  const { signal, timeout = deps.timeoutMs } = options;
  const deadlineAt = deadlineAfter(deps.clock.now(), timeout);
  let extensionMs = 0;
  const left: TimeLeft = () => ({ timeout: Math.max(1, deadlineAt + extensionMs - deps.clock.now()), signal });
  const onRequired = ({ guards }: Ownership): void => {
    if (options.timeout !== undefined) return;
    for (const { waitMs = 0 } of guards ?? []) extensionMs = Math.max(extensionMs, waitMs - timeout);
  };
  return { left, onRequired };
}

function probe(key: Buffer): Op<RangeResult> {
  return new Op({ kind: 'getRange', range: key, options: { keysOnly: true } });
}
