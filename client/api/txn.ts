import { checkMethod, wrongType } from '../core/argument-types.ts';
import type { LeaseId, Revision } from '../core/ids.ts';
import { describeTimeouts } from '../calls/timeout-errors.ts';
import { checkInteger, invalid } from '../core/numbers.ts';
import { CALL_OPTIONS, checkOptions, type NamesOf } from '../core/option-names.ts';
import { originOfLoss, withOrigin } from '../core/error-origin.ts';
import { assertNotLost } from '../core/outage-options.ts';
import type { PlainOptions } from '../core/plain-options.ts';
import { invalidArgument, QuorateError } from '../core/quorate-error.ts';
import type { Caller, CallOptions } from '../calls/caller.ts';
import { TTL_MS_MAX } from '../calls/expiring-writes.ts';
import type { Bytes } from '../wire/bytes.ts';
import { isSingleKey, type KeyRange } from '../wire/key-range.ts';
import type { KeyValue } from '../wire/key-value.ts';
import type { DeleteResult, PutResult, RangeResult } from '../wire/kv-responses.ts';
import type { PutFields, Sort } from '../wire/kv-requests.ts';
import type { AddResult, AppendResult, Condition as WireCondition, Guard, Relation, TxnOp } from '../wire/txn-wire.ts';
import type { Planned } from './planned-ops.ts';
import { sendTxn, type TxnDeps } from './send-txn.ts';
import type { Releasable } from './txn-releases.ts';

declare const resultType: unique symbol;
/** Marks an `Op` across copies of this package, where `instanceof` fails: `import` and `require` may each load one. */
const brand = Symbol.for('@quorate/client/Op');

/** A transaction operation that yields a `Result`. Created by {@link put}, {@link get}, {@link del} and others. */
export class Op<Result> {
  declare readonly [resultType]: Result;
  /** @internal */
  readonly wire: TxnOp;
  /** @internal The TTL of the written key. Its lease is chosen each time the operation is sent. */
  readonly ttl: number | undefined;
  /** @internal Receives the operation's result when a transaction has run it. */
  readonly onApplied: ((result: never) => void) | undefined;
  /** @internal The lock that the operation releases. */
  releases: Releasable | undefined;
  /** @internal See `Guard.waitMs`. */
  declare waitMs?: number;
  /** @internal If it is set, each commit replaces `wire` with the writes of a plan. */
  declare planned?: Planned;

  /** @internal */
  constructor(wire: TxnOp, ttl?: number, onApplied?: (result: Result) => void) {
    this.wire = wire;
    this.ttl = ttl;
    this.onApplied = onApplied;
  }

  /** @internal */
  get [brand](): true {
    return true;
  }
}

/** A lease argument: a {@link Lease} of this client, or the ID of any lease. */
export type LeaseLike = LeaseId | { readonly id: LeaseId; assertAlive(): void };

/** Returns the ID of a lease argument. Throws LEASE_LOST or LEASE_AT_RISK if the lease may have expired. */
function leaseIdOf(lease: LeaseLike | undefined): LeaseId | undefined {
  if (typeof lease !== 'object') return lease;
  checkMethod('lease must be the result of client.lease.grant, or a lease ID', lease, 'assertAlive');
  assertNotLost({ assertHeld: () => lease.assertAlive() });
  return lease.id;
}

/** Options of a write. */
export interface PutOptions extends PlainOptions {
  /** Attaches the key to this lease, so that the key is deleted when the lease ends. Default: no lease. */
  readonly lease?: LeaseLike;
  /**
   * Makes the key expire after this many milliseconds: never earlier, and under a stable leader up to 3 s plus 1/32 of
   * the TTL later. The key is not renewed, and outlives the client. Cannot be combined with `lease` or `keepLease`.
   * Default: no expiry.
   */
  readonly ttl?: number | undefined;
  /** Returns the previous entry in the result. Default: false. */
  readonly prevKv?: boolean;
  /** Keeps the key's current lease. The key must exist (KEY_NOT_FOUND), and `lease` must be unset (LEASE_PROVIDED). */
  readonly keepLease?: boolean;
}

const TXN_PUT_OPTIONS = { lease: true, ttl: true, prevKv: true, keepLease: true, keepValue: true } as const;

/** Returns an operation that writes a key. With `keepValue`, the key keeps its value and `value` must be empty. */
export function put(
  key: Bytes,
  value: Bytes,
  options: PutOptions & { readonly keepValue?: boolean } = {},
): Op<PutResult> {
  checkOptions('put', options, TXN_PUT_OPTIONS);
  const fields = { ...putFields(options), keepValue: options.keepValue };
  return new Op({ kind: 'put', key, value, options: fields }, ttlOf(options));
}

/** Returns the validated `ttl` of a write, or undefined if it has none. */
export function ttlOf({ ttl, lease, keepLease }: PutOptions): number | undefined {
  if (ttl === undefined || ttl === null) return undefined;
  if (!(typeof ttl === 'number' && ttl > 0 && ttl <= TTL_MS_MAX)) {
    throw invalid(`ttl must be above 0 and at most ${TTL_MS_MAX}, in milliseconds`, ttl);
  }
  if (lease !== undefined || keepLease === true)
    throw invalidArgument('ttl cannot be combined with lease or keepLease');
  return ttl;
}

export function putFields({ lease, prevKv, keepLease }: PutOptions): PutFields {
  return { lease: leaseIdOf(lease), prevKv, keepLease };
}

/** Options of an addition. */
export interface AddOptions extends PlainOptions {
  /** The lowest sum that may be written. Default: no bound. */
  readonly min?: number | undefined;
  /** The highest sum that may be written. Default: no bound. */
  readonly max?: number | undefined;
  /** The TTL in milliseconds if the addition creates the key. An existing key keeps its expiry. Default: no expiry. */
  readonly ttl?: number | undefined;
}

export const ADD_OPTIONS: NamesOf<AddOptions> = { min: true, max: true, ttl: true };

/**
 * Returns an operation that adds `delta` to the integer in a key. If the sum is beyond `min` or `max`, the whole
 * transaction is rejected with OUT_OF_BOUNDS. See {@link Kv.add} for the other errors.
 *
 * @example
 * ```ts
 * await client.txn().then(add('stock', -1, { min: 0 }), append('orders/', 'one lamp')).commit();
 * ```
 */
export function add(key: Bytes, delta: number, options: AddOptions = {}): Op<AddResult> {
  checkOptions('add', options, ADD_OPTIONS);
  return addition(key, delta, options, false);
}

export function addition(key: Bytes, delta: number, options: AddOptions, reportBounds: boolean): Op<AddResult> {
  const { min, max } = options;
  checkInteger('delta', delta, Number.MIN_SAFE_INTEGER);
  if (min !== undefined) checkInteger('min', min, Number.MIN_SAFE_INTEGER);
  if (max !== undefined) checkInteger('max', max, min ?? Number.MIN_SAFE_INTEGER);
  return new Op({ kind: 'add', key, delta, options: { min, max, reportBounds } }, ttlOf(options));
}

/** Options of an append. */
export type AppendOptions = Pick<PutOptions, 'lease' | 'ttl'> & PlainOptions;

export const APPEND_OPTIONS: NamesOf<AppendOptions> = { lease: true, ttl: true };

/** Returns an operation that writes `value` under a new key that starts with `prefix`. See {@link Kv.append}. */
export function append(prefix: Bytes, value: Bytes, options: AppendOptions = {}): Op<AppendResult> {
  checkOptions('append', options, APPEND_OPTIONS);
  const fields = { lease: leaseIdOf(options.lease) };
  return new Op({ kind: 'append', key: prefix, value, options: fields }, ttlOf(options));
}

/** Options of a range read in a transaction. */
export interface GetOptions extends PlainOptions {
  /** The maximum number of keys to return. Default: no limit. */
  readonly limit?: number;
  /** Returns the keys with empty values. Default: false. */
  readonly keysOnly?: boolean;
  /** The order of the entries. Default: ascending by key. */
  readonly sort?: Sort;
  /** Reads at this past revision. */
  readonly revision?: Revision;
  /** Returns only the number of keys in the range, without the keys and values. */
  readonly countOnly?: boolean;
}

const GET_OPTIONS: NamesOf<GetOptions> = { limit: true, keysOnly: true, sort: true, revision: true, countOnly: true };

/** Returns an operation that reads a key or a range. It sees the earlier writes of its transaction. */
export function get(key: Bytes): Op<KeyValue | null>;
export function get(range: Exclude<KeyRange, Bytes>, options?: GetOptions): Op<RangeResult>;
export function get(range: KeyRange, options: GetOptions = {}): Op<KeyValue | null> | Op<RangeResult> {
  if (isSingleKey(range)) {
    checkOptions('get of one key', options, {});
    return new Op<KeyValue | null>({ kind: 'getOne', key: range });
  }
  checkOptions('get', options, GET_OPTIONS);
  return new Op<RangeResult>({ kind: 'getRange', range, options });
}

/** Returns an operation that deletes a key or a range. With `prevKv`, its result includes the deleted entries. */
export function del(range: KeyRange, options: { readonly prevKv?: boolean } = {}): Op<DeleteResult> {
  checkOptions('del', options, { prevKv: true });
  const { prevKv = false } = options;
  return new Op({ kind: 'delete', range, prevKv });
}

/**
 * Returns an operation that stores the fencing token of a held lock (`grant`) at `key`, in decimal. If the stored token
 * is higher, a newer holder has written before, and the whole transaction is rejected with FENCED.
 *
 * @example
 * ```ts
 * await client.txn().then(fence('report/fence', lock), put('report/body', 'text')).commit();
 * ```
 */
export function fence(key: Bytes, grant: { readonly token: number }): Op<PutResult> {
  if (grant === undefined || grant === null) throw wrongType('fence takes a held lock', grant);
  return new Op({ kind: 'fence', key, token: grant.token });
}

/** A condition, for {@link Txn.if}. Create it with {@link cmp}. */
export class Condition {
  /** A brand that exists only in the type. Its name is a string, so that the types of two copies of this package match. */
  declare readonly '~condition': true;
  /** @internal */
  readonly wire: WireCondition;

  /** @internal */
  constructor(wire: WireCondition) {
    this.wire = wire;
  }
}

/** Builds conditions that compare one property of a key with an operand. */
export interface Property<Operand> {
  equals(operand: Operand): Condition;
  notEquals(operand: Operand): Condition;
  greaterThan(operand: Operand): Condition;
  lessThan(operand: Operand): Condition;
}

/** The properties of a key that a transaction can compare. See {@link cmp}. */
export interface Comparison {
  /** The value, compared bytewise. Every value condition is false if the key does not exist. */
  readonly value: Property<Bytes>;
  /** The number of writes since the key was created; 0 if the key does not exist. */
  readonly version: Property<number>;
  /** The revision that created the key; 0 if the key does not exist. */
  readonly createRevision: Property<Revision>;
  /** The revision that last wrote the key; 0 if the key does not exist. */
  readonly modRevision: Property<Revision>;
  /** The lease of the key. Compare with undefined to test for a key without a lease. */
  readonly lease: Property<LeaseLike | undefined>;
  /** Holds if the key exists. Short for `version.greaterThan(0)`. */
  exists(): Condition;
  /** Holds if the key does not exist. Short for `version.equals(0)`. */
  absent(): Condition;
}

/** The properties of a key range that a transaction can compare. See {@link cmp}. */
export interface RangeComparison {
  /** The number of keys in the range. The operand is at most 100,000. etcd does not support it (UNSUPPORTED). */
  readonly count: Property<number>;
}

/** Starts a transaction condition, such as `cmp('key').version.equals(1)` or `cmp({ prefix }).count.lessThan(10)`. */
export function cmp(key: Bytes): Comparison;
export function cmp(range: Exclude<KeyRange, Bytes>): RangeComparison;
export function cmp(key: KeyRange): Comparison | RangeComparison {
  const property = <Operand>(make: (is: Relation, operand: Operand) => WireCondition): Property<Operand> => ({
    equals: (operand) => new Condition(make('equal', operand)),
    notEquals: (operand) => new Condition(make('notEqual', operand)),
    greaterThan: (operand) => new Condition(make('greater', operand)),
    lessThan: (operand) => new Condition(make('less', operand)),
  });
  if (isRange(key)) return { count: property((is, operand) => ({ key, is, target: 'count', operand })) };
  const version = property<number>((is, operand) => ({ key, is, target: 'version', operand }));
  return {
    value: property((is, operand) => ({ key, is, target: 'value', operand })),
    version,
    createRevision: property((is, operand) => ({ key, is, target: 'createRevision', operand })),
    modRevision: property((is, operand) => ({ key, is, target: 'modRevision', operand })),
    lease: property((is, operand) => ({ key, is, target: 'lease', operand: leaseIdOf(operand) })),
    exists: () => version.greaterThan(0),
    absent: () => version.equals(0),
  };
}

/** Whether `key` has the form of a range. Any other invalid key is reported when the transaction is committed. */
function isRange(key: KeyRange): key is Exclude<KeyRange, Bytes> {
  return typeof key === 'object' && key !== null && ('prefix' in key || 'start' in key);
}

type Ops = readonly Op<unknown>[];

/** The tuple of results for a tuple of operations, in the same order. */
export type Results<List extends Ops> = {
  // With `infer`, two copies of `Client` are not identical types, and their declarations of `app.quorate` conflict.
  -readonly [Place in keyof List]: List[Place][typeof resultType];
};

/** The result of {@link Txn.commit}. `ok` is true if the `then` operations ran, and false if the `else` ones ran. */
export type TxnResult<Then extends Ops, Else extends Ops> =
  | { readonly ok: true; readonly revision: Revision; readonly results: Results<Then> }
  | { readonly ok: false; readonly revision: Revision; readonly results: Results<Else> };

/** An argument of {@link Txn.require}: a lock, term, cron run, partition or job of this client. */
export interface Ownership {
  /** A brand that exists only in the type. Its name is a string, so that the types of two copies of this package match. */
  readonly '~ownership': true;
  assertHeld(): void;
  /** @internal */
  readonly guards: readonly Guard[];
  /** @internal Reports that one of `guards` is no longer held. Undefined: an operation may have been fenced instead. */
  onFenced?(guards: readonly Guard[] | undefined, sender: Caller): void;
}

interface Parts {
  readonly required: readonly Ownership[];
  readonly conditions: readonly Condition[];
  readonly success: Ops;
  readonly failure: Ops;
}

const NO_PARTS: Parts = { required: [], conditions: [], success: [], failure: [] };
const EMPTY_BUILDER =
  'the transaction is empty: if(), then(), else() and require() return a new builder, so chain them or use their result';

/**
 * An atomic if/then/else transaction. The builder is immutable: each method returns a new transaction.
 *
 * @example
 * ```ts
 * const result = await client.txn().if(cmp('owner').absent()).then(put('owner', 'me')).else(get('owner')).commit();
 * if (!result.ok) console.log(result.results[0]?.text());
 * ```
 */
export class Txn<Then extends Ops = readonly [], Else extends Ops = readonly []> {
  static {
    describeTimeouts(this, 'txn', { commit: 0 }, (self) => self.#deps);
  }

  readonly #deps: TxnDeps;
  readonly #parts: Parts;
  /** The empty builder from `client.txn()` that this builder extends. Undefined in the empty builder itself. */
  readonly #root: Txn<Ops, Ops> | undefined;
  /** In the empty builder: whether it was extended, and no extension has been committed since. */
  #hasUnsentExtension = false;

  /** @internal */
  constructor(deps: TxnDeps, parts: Parts = NO_PARTS, root?: Txn<Ops, Ops>) {
    this.#deps = deps;
    this.#parts = parts;
    this.#root = root;
  }

  /**
   * Adds locks, permits or election terms that must still be held when the transaction is applied. Otherwise no branch
   * runs and `commit` rejects with FENCED, or with GRANT_LOST before sending if the client knows of the loss.
   * With `outageGrace`, `commit` waits for the cluster: its default timeout is the TTL plus the grace.
   */
  require(...grants: readonly Ownership[]): Txn<Then, Else> {
    if (grants.some((grant) => typeof grant?.assertHeld !== 'function'))
      throw invalidArgument('txn.require takes a held lock, term, cron run, job or partition');
    return this.#with({ required: [...this.#parts.required, ...grants] });
  }

  /** Adds conditions. The `then` operations run only if all conditions hold. */
  if(...conditions: readonly Condition[]): Txn<Then, Else> {
    return this.#with({ conditions: [...this.#parts.conditions, ...conditions] });
  }

  /** Adds operations that run if all conditions hold. */
  // `await txn` without `commit()` calls this method with callbacks, which `checkOps` rejects with a clear error.
  // oxlint-disable-next-line unicorn/no-thenable -- the pair to `if` and `else`
  then<const List extends Ops>(...ops: List): Txn<readonly [...Then, ...List], Else> {
    checkOps(ops);
    return this.#with({ success: [...this.#parts.success, ...ops] });
  }

  /** Adds operations that run if any condition is false. */
  else<const List extends Ops>(...ops: List): Txn<Then, readonly [...Else, ...List]> {
    checkOps(ops);
    return this.#with({ failure: [...this.#parts.failure, ...ops] });
  }

  /**
   * Sends the transaction. Rejects with FENCED, GRANT_LOST, DUPLICATE_KEY or TOO_MANY_OPS, among other codes, and with
   * INVALID_ARGUMENT if this builder is empty because the result of `then` or another method was discarded.
   */
  async commit(options: CallOptions = {}): Promise<TxnResult<Then, Else>> {
    checkOptions('txn.commit', options, CALL_OPTIONS);
    if (this.#root !== undefined) this.#root.#hasUnsentExtension = false;
    else if (this.#hasUnsentExtension) throw invalidArgument(EMPTY_BUILDER);
    const { required, conditions, success, failure } = this.#parts;
    for (const grant of required) assertNotLost(grant);
    const guards = required.length === 0 ? undefined : required.flatMap(guardsOf);
    const wired = conditions.map(wireOf);
    const answer = await sendTxn(this.#deps, { guards, conditions: wired, success, failure }, options);
    if (answer === undefined) {
      const owners = [...required, ...[...success, ...failure].flatMap(({ releases }) => releases ?? [])];
      const checked = owners.flatMap((owner) => owner.guards);
      for (const owner of owners) owner.onFenced?.(checked, this.#deps.caller);
      const fenced = new QuorateError('FENCED', { detail: 'a grant that the transaction requires is no longer held' });
      throw withOrigin(fenced, originOfLoss(owners));
    }
    const { succeeded, revision, results } = answer;
    (succeeded ? success : failure).forEach((op, at) => op.onApplied?.(results[at] as never));
    // The cast is safe because the decoder produced one result of the matching type for each operation.
    return { ok: succeeded, revision, results } as TxnResult<Then, Else>;
  }

  #with<NewThen extends Ops, NewElse extends Ops>(parts: Partial<Parts>): Txn<NewThen, NewElse> {
    this.#hasUnsentExtension = true;
    return new Txn<NewThen, NewElse>(this.#deps, { ...this.#parts, ...parts }, this.#root ?? this);
  }
}

function guardsOf({ guards }: Ownership): readonly Guard[] {
  if (guards) return guards;
  throw invalidArgument('require takes the lock, term, cron run, job or partition itself, not a copy or a wrapper');
}

function wireOf(condition: Condition): WireCondition {
  if (condition?.wire) return condition.wire;
  throw wrongType("if() takes conditions such as cmp('key').exists()", condition);
}

const PROMISE_AS_OP =
  'then() and else() take no promise. Import put, get and del from this package: a call such as client.kv.put() has ' +
  'already started, outside the transaction. Only queue.addOp() and queue.scheduleOp() need an await';

function checkOps(ops: Ops): void {
  for (const op of ops as readonly unknown[]) {
    if (typeof op === 'object' && op !== null && brand in op) continue;
    if (op instanceof Promise) throw invalidArgument(PROMISE_AS_OP);
    const detail =
      'then() and else() take only operations such as put() and get(); call commit() to send a transaction';
    throw invalidArgument(detail);
  }
}
