import type { LeaseId, Revision } from '../core/ids.js';
import { CALL_OPTIONS, checkOptions, MISLEADING_IN_WRITES, type NamesOf } from '../core/option-names.js';
import { invalidArgument, QuorateError } from '../core/quorate-error.js';
import type { Caller, CallOptions } from '../calls/caller.js';
import type { Bytes } from '../wire/bytes.js';
import { isSingleKey, type KeyRange } from '../wire/key-range.js';
import type { KeyValue } from '../wire/key-value.js';
import type { DeleteResult, PutResult, RangeResult } from '../wire/kv-responses.js';
import type { PutFields, Sort } from '../wire/kv-requests.js';
import type { Condition as WireCondition, Guard, Relation, TxnOp } from '../wire/txn-wire.js';
import type { Requests } from './requests.js';

declare const resultType: unique symbol;
/** Marks an `Op` across copies of this package, where `instanceof` fails: `import` and `require` may each load one. */
const brand = Symbol.for('@quorate/client/Op');

/** A transaction operation that yields a `Result`. Created by {@link put}, {@link get}, {@link del}, {@link fence}. */
export class Op<Result> {
  declare readonly [resultType]: Result;
  /** @internal */
  readonly wire: TxnOp;

  /** @internal */
  constructor(wire: TxnOp) {
    this.wire = wire;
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
  lease.assertAlive();
  return lease.id;
}

/** Options of a write. */
export interface PutOptions {
  /** Attaches the key to this lease, so that the key is deleted when the lease ends. Default: no lease. */
  readonly lease?: LeaseLike;
  /** Returns the previous entry in the result. Default: false. */
  readonly prevKv?: boolean;
  /** Keeps the key's current lease. The key must exist (KEY_NOT_FOUND), and `lease` must be unset (LEASE_PROVIDED). */
  readonly keepLease?: boolean;
}

/** Returns an operation that writes a key. With `keepValue`, the key keeps its value and `value` must be empty. */
export function put(
  key: Bytes,
  value: Bytes,
  options: PutOptions & { readonly keepValue?: boolean } = {},
): Op<PutResult> {
  checkOptions('put', options, { lease: true, prevKv: true, keepLease: true, keepValue: true }, MISLEADING_IN_WRITES);
  return new Op({ kind: 'put', key, value, options: { ...putFields(options), keepValue: options.keepValue } });
}

export function putFields({ lease, prevKv, keepLease }: PutOptions): PutFields {
  return { lease: leaseIdOf(lease), prevKv, keepLease };
}

/** Options of a range read in a transaction. */
export interface GetOptions {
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
  // A single-key read uses no options, and rejects `revision` because ignoring it would return newer data.
  checkOptions('get', options, isSingleKey(range) ? {} : GET_OPTIONS, ['revision']);
  return isSingleKey(range)
    ? new Op<KeyValue | null>({ kind: 'getOne', key: range })
    : new Op<RangeResult>({ kind: 'getRange', range, options });
}

/** Returns an operation that deletes a key or a range. With `prevKv`, its result includes the deleted entries. */
export function del(range: KeyRange, options: { readonly prevKv?: boolean } = {}): Op<DeleteResult> {
  checkOptions('del', options, { prevKv: true }, ['revision', 'limit']);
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
  return new Op({ kind: 'fence', key, token: grant.token });
}

/** A condition on one key, for {@link Txn.if}. Create it with {@link cmp}. */
export class Condition {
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

/** Starts a transaction condition on a key, such as `cmp('key').modRevision.equals(revision)`. */
export function cmp(key: Bytes): Comparison {
  const property = <Operand>(make: (is: Relation, operand: Operand) => WireCondition): Property<Operand> => ({
    equals: (operand) => new Condition(make('equal', operand)),
    notEquals: (operand) => new Condition(make('notEqual', operand)),
    greaterThan: (operand) => new Condition(make('greater', operand)),
    lessThan: (operand) => new Condition(make('less', operand)),
  });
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

type Ops = readonly Op<unknown>[];

/** The tuple of results for a tuple of operations, in the same order. */
export type Results<List extends Ops> = {
  -readonly [Place in keyof List]: List[Place] extends Op<infer R> ? R : never;
};

/** The result of {@link Txn.commit}. `ok` is true if the `then` operations ran, and false if the `else` ones ran. */
export type TxnResult<Then extends Ops, Else extends Ops> =
  | { readonly ok: true; readonly revision: Revision; readonly results: Results<Then> }
  | { readonly ok: false; readonly revision: Revision; readonly results: Results<Else> };

/** An argument of {@link Txn.require}: a {@link Grant}, {@link Term} or {@link CronRun} of this client. */
export interface Required {
  assertHeld(): void;
  /** @internal */
  readonly guards: readonly Guard[];
}

interface Parts {
  readonly required: readonly Required[];
  readonly conditions: readonly Condition[];
  readonly success: Ops;
  readonly failure: Ops;
}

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
  readonly #caller: Caller;
  readonly #requests: Requests;
  readonly #parts: Parts;

  /** @internal */
  constructor(
    caller: Caller,
    requests: Requests,
    parts: Parts = { required: [], conditions: [], success: [], failure: [] },
  ) {
    this.#caller = caller;
    this.#requests = requests;
    this.#parts = parts;
  }

  /**
   * Adds locks, permits or election terms that must still be held when the transaction is applied. Otherwise no branch
   * runs and `commit` rejects with FENCED, or with GRANT_LOST before sending if the client knows of the loss.
   */
  require(...grants: readonly Required[]): Txn<Then, Else> {
    return this.#with({ required: [...this.#parts.required, ...grants] });
  }

  /** Adds conditions. The `then` operations run only if all conditions hold. */
  if(...conditions: readonly Condition[]): Txn<Then, Else> {
    return this.#with({ conditions: [...this.#parts.conditions, ...conditions] });
  }

  /** Sets the operations that run if all conditions hold. */
  // `await txn` without `commit()` calls this method with callbacks, which `checkOps` rejects with a clear error.
  // oxlint-disable-next-line unicorn/no-thenable -- the pair to `if` and `else`
  then<const List extends Ops>(...ops: List): Txn<List, Else> {
    checkOps(ops);
    return this.#with({ success: ops });
  }

  /** Sets the operations that run if any condition is false. */
  else<const List extends Ops>(...ops: List): Txn<Then, List> {
    checkOps(ops);
    return this.#with({ failure: ops });
  }

  /** Sends the transaction. Rejects with FENCED, GRANT_LOST, DUPLICATE_KEY or TOO_MANY_OPS, among other codes. */
  async commit(options: CallOptions = {}): Promise<TxnResult<Then, Else>> {
    checkOptions('txn.commit', options, CALL_OPTIONS, ['revision']);
    const { required, conditions, success, failure } = this.#parts;
    for (const grant of required) grant.assertHeld();
    const lists = [conditions.map(wireOf), success.map(wireOf), failure.map(wireOf)] as const;
    const guards = required.flatMap((grant) => grant.guards);
    const request = required.length === 0 ? this.#requests.txn(...lists) : this.#requests.guardedTxn(guards, ...lists);
    const answer = await this.#caller.call(request, options);
    if (answer === undefined) {
      throw new QuorateError('FENCED', { detail: 'a grant that the transaction requires is no longer held' });
    }
    const { succeeded, revision, results } = answer;
    // The cast is safe because the decoder produced one result of the matching type for each operation.
    return { ok: succeeded, revision, results } as TxnResult<Then, Else>;
  }

  #with<NewThen extends Ops, NewElse extends Ops>(parts: Partial<Parts>): Txn<NewThen, NewElse> {
    return new Txn<NewThen, NewElse>(this.#caller, this.#requests, { ...this.#parts, ...parts });
  }
}

function wireOf<Wire>({ wire }: { readonly wire: Wire }): Wire {
  return wire;
}

function checkOps(ops: Ops): void {
  for (const op of ops as readonly unknown[]) {
    if (typeof op === 'object' && op !== null && brand in op) continue;
    const detail = 'then() and else() take only put(), get(), del() and fence(); call commit() to send a transaction';
    throw invalidArgument(detail);
  }
}
