/**
 * Commits transactions that release locks. A cached lock (`keepFor`) must stay held, so its transaction is split: it
 * requires the locks, and ordinary releases follow it.
 */
import type { Caller, CallOptions } from '../calls/caller.ts';
import { timeLeft } from '../calls/waiting.ts';
import { assertNotLost } from '../core/outage-options.ts';
import { isQuorateError } from '../core/quorate-error.ts';
import type { Clock } from '../lib/clock.ts';
import type { Request } from '../wire/request.ts';
import type { DecodedTxn, Guard, TxnOp } from '../wire/txn-wire.ts';

/** The effect of a transaction on a lock. `split`: the writes succeeded, and a separate release request must follow. */
export type ReleaseOutcome = 'released' | 'split' | 'notReleased' | 'unknown';

/** A lock that a transaction can release. */
export interface Releasable {
  readonly guards: readonly Guard[];
  /** Whether a release may cache the lock in the client. */
  readonly isCacheable: boolean;
  assertHeld(): void;
  /** See `Ownership.onFenced`. */
  onFenced(guards: readonly Guard[] | undefined, sender: Caller): void;
  /** Stops reporting the lock as held, until `endTxn`. */
  beginTxn(): void;
  /** Applies the transaction's outcome to the lock. Never rejects. `options` limit the wait for a separate release. */
  endTxn(outcome: ReleaseOutcome, options: CallOptions): Promise<void>;
}

interface Branches<Op> {
  /** The locks that must still be held, or undefined if the transaction requires none. */
  readonly guards: readonly Guard[] | undefined;
  readonly success: readonly Op[];
  readonly failure: readonly Op[];
}

/** The response to a transaction, or undefined if a required lock was not held. */
export type TxnResponse = (DecodedTxn & { readonly isSplit?: true }) | undefined;
export type EncodeTxn = (txn: Branches<TxnOp>) => Request<TxnResponse>;

type ReleasesDeps = { readonly caller: Caller; readonly clock: Clock; readonly timeoutMs: number };

export class TxnReleases {
  readonly #deps: ReleasesDeps;

  constructor(deps: ReleasesDeps) {
    this.#deps = deps;
  }

  /** Sends a transaction through `send`, and reports its outcome to each lock that one of its branches releases. */
  async commit(
    { success, failure }: Branches<{ readonly wire: TxnOp; readonly releases?: Releasable | undefined }>,
    { signal, timeout = this.#deps.timeoutMs }: CallOptions,
    encode: EncodeTxn,
    send: (encode: EncodeTxn) => Promise<TxnResponse>,
  ): Promise<TxnResponse> {
    const locks = [...new Set([...success, ...failure].flatMap(({ releases }) => releases ?? []))];
    // The release operation checks its lock only in its own branch.
    const unchecked = locks.filter((lock) =>
      [success, failure].some((ops) => ops.length > 0 && !ops.some(({ releases }) => releases === lock)),
    );
    const left = timeLeft(this.#deps.clock, { signal, timeout });
    const end = (outcomeOf: (lock: Releasable) => ReleaseOutcome): Promise<unknown> =>
      Promise.all(locks.map((lock) => lock.endTxn(outcomeOf(lock), left())));
    for (const lock of locks) assertNotLost(lock);
    for (const lock of locks) lock.beginTxn();
    let response: TxnResponse;
    try {
      const isSplit = locks.some(({ isCacheable }) => isCacheable);
      response = await send((txn) => (isSplit ? split(txn, locks, encode) : encode(requiring(txn, unchecked))));
    } catch (error) {
      const hadNoEffect = isQuorateError(error) && error.outcome === 'notApplied';
      await end(() => (hadNoEffect ? 'notReleased' : 'unknown'));
      if (isQuorateError(error, 'FENCED')) {
        const hasOtherFence = [...success, ...failure].some(
          ({ wire }) => wire.kind === 'fence' || wire.kind === 'claim',
        );
        const guards = hasOtherFence ? undefined : locks.flatMap((lock) => lock.guards);
        for (const lock of locks) lock.onFenced(guards, this.#deps.caller);
      }
      throw error;
    }
    const ran = response === undefined || response.isStale === true ? [] : response.succeeded ? success : failure;
    const outcome = response?.isSplit === true ? 'split' : 'released';
    await end((lock) => (ran.some(({ releases }) => releases === lock) ? outcome : 'notReleased'));
    return response;
  }
}

/** Returns `txn` with guards for those of `locks` that it does not require yet. */
function requiring(txn: Branches<TxnOp>, locks: readonly Releasable[]): Branches<TxnOp> {
  if (locks.length === 0) return txn;
  const { guards = [] } = txn;
  const isNew = ({ token }: Guard): boolean => !guards.some((guard) => 'name' in guard && guard.token === token);
  return { ...txn, guards: [...guards, ...locks.flatMap((lock) => lock.guards).filter(isNew)] };
}

/** Encodes a transaction that requires `locks` instead of releasing them. Its results keep their positions. */
function split(txn: Branches<TxnOp>, locks: readonly Releasable[], encode: EncodeTxn): Request<TxnResponse> {
  const { guards, success, failure } = requiring(txn, locks);
  const isSent = ({ kind }: TxnOp): boolean => kind !== 'release';
  const request = encode({ guards, success: success.filter(isSent), failure: failure.filter(isSent) });
  return {
    ...request,
    decode(reader) {
      const response = request.decode(reader);
      if (response === undefined) return undefined;
      const sent = response.results.values();
      const results = (response.succeeded ? success : failure).map((op) =>
        isSent(op) ? sent.next().value : undefined,
      );
      return { ...response, results, isSplit: true };
    },
  };
}
