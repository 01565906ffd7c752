/** Builds key-value requests: validates the arguments, encodes the message and selects the response decoder. */
import { isRecord, wrongType } from '../core/argument-types.ts';
import type { Revision } from '../core/ids.ts';
import { checkInteger, invalid } from '../core/numbers.ts';
import { checkOptions } from '../core/option-names.ts';
import { invalidArgument, isQuorateError, messageOf, QuorateError } from '../core/quorate-error.ts';
import { ByteWriter } from '../wire/byte-writer.ts';
import type { Bytes } from '../wire/bytes.ts';
import { isEmptyRange, isSingleKey, type KeyRange, type Namespace } from '../wire/key-range.ts';
import type { KeyValue } from '../wire/key-value.ts';
import {
  type CompactResult,
  type DeleteResult,
  type PutResult,
  type RangeResult,
  readDelete,
  readOne,
  readPut,
  readPutWithPrev,
  readRange,
} from '../wire/kv-responses.ts';
import {
  type PutFields,
  type RangeFields,
  sortTargets,
  writeCompactionRequest,
  writeDeleteRequest,
  writePutRequest,
  writeRangeRequest,
} from '../wire/kv-requests.ts';
import type { Consistency, Request } from '../wire/request.ts';
import {
  type AddResult,
  type Condition,
  type Guard,
  readNestedTxn,
  readPremisedTxn,
  readTxn,
  type DecodedTxn,
  type TxnOp,
  writeGuardedTxn,
  writePremisedTxn,
  writeTxnRequest,
} from '../wire/txn-wire.ts';

/** The highest operand that members accept in a count comparison. */
const COUNT_COMPARE_MAX = 100_000;
const PREFIX_FIELDS = ['prefix'];
const INTERVAL_FIELDS = ['start', 'end'];

/** Each method throws INVALID_ARGUMENT or EMPTY_KEY for an invalid argument. */
export class Requests {
  readonly namespace: Namespace;
  readonly #writer = new ByteWriter();

  constructor(namespace: Namespace) {
    this.namespace = namespace;
  }

  /** Validates the range of a watch. An empty range is valid for a read, but a watch on it would wait forever. */
  checkWatched(range: KeyRange): void {
    checkRange(range);
    if (isEmptyRange(this.namespace, range))
      throw invalidArgument('the range is empty: end must be greater than start');
  }

  get(key: Bytes, consistency: Consistency): Request<KeyValue | null> {
    checkKey(key);
    const body = this.#written((writer) =>
      writeRangeRequest(writer, this.namespace, key, withConsistency(consistency, {})),
    );
    return { kind: 'range', isWrite: false, consistency, body, decode: readOne };
  }

  range(range: KeyRange, consistency: Consistency, options: RangeFields): Request<RangeResult> {
    checkRange(range);
    checkCount('limit', options.limit);
    checkSort(options.sort);
    const fields = withConsistency(consistency, options);
    const body = this.#written((writer) => writeRangeRequest(writer, this.namespace, range, fields));
    return { kind: 'range', isWrite: false, consistency, body, decode: readRange };
  }

  put(key: Bytes, value: Bytes, fields: PutFields): Request<PutResult> {
    checkKey(key);
    checkBytes('value', value);
    const body = this.#written((writer) => writePutRequest(writer, this.namespace, key, value, fields));
    const decode = fields.prevKv === true ? readPutWithPrev : readPut;
    return { kind: 'put', isWrite: true, body, decode, hasWritten: always };
  }

  delete(range: KeyRange, prevKv: boolean): Request<DeleteResult> {
    checkDeleted(range);
    const body = this.#written((writer) => writeDeleteRequest(writer, this.namespace, range, prevKv));
    const decode: Request<DeleteResult>['decode'] = (reader) => readDelete(reader, prevKv);
    return { kind: 'deleteRange', isWrite: true, body, decode, hasWritten: hasDeleted };
  }

  compact(revision: Revision, isPhysical: boolean): Request<CompactResult> {
    checkCount('revision', revision);
    const body = this.#written((writer) => writeCompactionRequest(writer, revision, isPhysical));
    return { kind: 'compact', isWrite: true, body, decode: readPut };
  }

  txn(conditions: readonly Condition[], success: readonly TxnOp[], failure: readonly TxnOp[]): Request<DecodedTxn> {
    checkTxn(conditions, success, failure);
    const body = this.#written((writer) => writeTxnRequest(writer, this.namespace, conditions, success, failure));
    const isWrite = [...success, ...failure].some(({ kind }) => kind !== 'getOne' && kind !== 'getRange');
    const decode: Request<DecodedTxn>['decode'] = (reader) => readTxn(reader, success, failure);
    if (!isWrite) return { kind: 'txn', isWrite, body, decode };
    return { kind: 'txn', isWrite, body, decode, hasWritten: (txn) => hasTxnWritten(txn, success, failure) };
  }

  /**
   * Builds a transaction that runs only if the locks in `guards` are still held; otherwise its result is undefined. It
   * is sent as a nested transaction, which goes through the Raft log even if it only reads. With `premises`, there is a
   * third level between the two, so that the response distinguishes a lost lock from a false premise.
   */
  guardedTxn(
    guards: readonly Guard[],
    conditions: readonly Condition[],
    success: readonly TxnOp[],
    failure: readonly TxnOp[],
    premises?: readonly Condition[],
  ): Request<DecodedTxn | undefined> {
    checkTxn(conditions, success, failure);
    const { namespace } = this;
    const body = this.#written((writer) => {
      const write = (): void => writeTxnRequest(writer, namespace, conditions, success, failure);
      const writePremised = premises && ((): void => writePremisedTxn(writer, namespace, premises, write));
      writeGuardedTxn(writer, namespace, guards, writePremised ?? write);
    });
    const readInner = premises === undefined ? readTxn : readPremisedTxn;
    const decode: Request<DecodedTxn | undefined>['decode'] = (reader) =>
      readNestedTxn(reader, () => readInner(reader, success, failure));
    const hasWritten = (txn: DecodedTxn | undefined): boolean =>
      txn !== undefined && txn.isStale !== true && hasTxnWritten(txn, success, failure);
    return { kind: 'txn', isWrite: true, isFenced: guards.length > 0, body, decode, hasWritten };
  }

  #written(write: (writer: ByteWriter) => void): Buffer {
    try {
      write(this.#writer);
      return this.#writer.finish();
    } catch (error) {
      this.#writer.discard();
      if (isQuorateError(error)) throw error;
      throw invalidArgument(messageOf(error), { cause: error });
    }
  }
}

const always = (): boolean => true;
const hasDeleted = ({ deleted }: DeleteResult): boolean => deleted > 0;

function hasTxnWritten(
  { succeeded, results }: DecodedTxn,
  success: readonly TxnOp[],
  failure: readonly TxnOp[],
): boolean {
  return (succeeded ? success : failure).some(({ kind }, at) => {
    if (kind === 'delete') return hasDeleted(results[at] as DeleteResult);
    if (kind === 'add') return (results[at] as AddResult).ok;
    return kind !== 'getOne' && kind !== 'getRange' && kind !== 'release';
  });
}

function withConsistency(consistency: Consistency, options: RangeFields): RangeFields {
  if (consistency === 'linearizable' || consistency === 'session') return options;
  if (consistency === 'serializable') return { ...options, isSerializable: true };
  if (!hasOneField(consistency, ['revision', 'maxStalenessMs']))
    throw invalid(
      "consistency must be 'linearizable', 'session', 'serializable', { revision } or { maxStalenessMs }",
      consistency,
    );
  if ('revision' in consistency) {
    checkCount('revision', consistency.revision);
    return { ...options, revision: consistency.revision };
  }
  checkCount('maxStalenessMs', consistency.maxStalenessMs);
  return options;
}

/** Other fields are data, because the result of a read or transaction may serve as `{ revision }`. */
function hasOneField(value: unknown, names: readonly string[]): boolean {
  return names.filter((name) => name in Object(value)).length === 1;
}

function checkTxn(conditions: readonly Condition[], success: readonly TxnOp[], failure: readonly TxnOp[]): void {
  for (const condition of conditions) checkCondition(condition);
  for (const op of [...success, ...failure]) checkOp(op);
}

function checkCondition(condition: Condition): void {
  if (condition.target === 'count') {
    checkRange(condition.key);
    return checkInteger('count', condition.operand, 0, COUNT_COMPARE_MAX);
  }
  checkKey(condition.key);
  if (condition.target === 'recovery') return;
  const { target, operand } = condition;
  if (target === 'value') checkBytes('value', operand);
  else if (target !== 'lease') checkInteger(target, operand, 0);
}

function checkOp(op: TxnOp): void {
  switch (op.kind) {
    case 'put':
    case 'append':
      checkKey(op.key);
      return checkBytes('value', op.value);
    case 'add':
    case 'enqueue':
    case 'rerun':
    case 'groupEnqueue':
    case 'dispatch':
    case 'claim':
    case 'getOne':
      return checkKey(op.key);
    case 'fence':
      checkKey(op.key);
      return checkCount('token', op.token);
    case 'getRange':
      checkCount('limit', op.options.limit);
      checkCount('revision', op.options.revision);
      checkSort(op.options.sort);
      return checkRange(op.range);
    case 'delete':
      return checkDeleted(op.range);
    case 'release':
      return;
  }
}

export function checkRange(range: KeyRange): void {
  if (isSingleKey(range)) return checkKey(range);
  if (typeof range !== 'object' || range === null || !('prefix' in range || 'start' in range))
    throw invalidArgument('a range must be a key, { prefix } or { start, end }');
  const fields = 'prefix' in range ? PREFIX_FIELDS : INTERVAL_FIELDS;
  for (const name in range) {
    if (fields.includes(name)) continue;
    const rule = 'a range is either { prefix } or { start, end }, and options are a separate argument';
    throw invalidArgument(`a range with ${fields[0]} cannot have the field ${JSON.stringify(name)}: ${rule}`);
  }
  if (fields === PREFIX_FIELDS) return checkBytes('prefix', range.prefix);
  checkBytes('start', range.start);
  if (range.end === undefined) return;
  checkBytes('end', range.end);
  // In etcd's protocol, an empty range end selects the single key `start`.
  if (range.end.length === 0) throw invalidArgument('end is empty: omit it to include all keys from start on');
}

/** Validates a range to delete. Rejects `end: undefined`, a likely bug that would delete every key from `start` on. */
function checkDeleted(range: KeyRange): void {
  checkRange(range);
  if (!isSingleKey(range) && 'end' in range && range.end === undefined)
    throw invalidArgument('end is undefined: omit it to delete all keys from start on');
}

export function checkKey(key: Bytes): void {
  checkBytes('key', key);
  if (key.length === 0) throw new QuorateError('EMPTY_KEY');
}

/** The message names only the type of `value`, which may be a secret. */
export function checkBytes(name: string, value: unknown): void {
  if (typeof value === 'string' || value instanceof Uint8Array) return;
  const isData = name === 'value' && value !== undefined && value !== null;
  const hint = isData ? '. Pass JSON.stringify(value), or store typed values with client.keyspace' : '';
  const type = value === null ? 'null' : typeof value;
  throw invalidArgument(`${name} must be a string or a Uint8Array, but its type is ${type}${hint}`);
}

/** Like `checkBytes`, but also accepts a Uint8Array of another realm, as in Jest. */
export function checkBytesOfAnyRealm(name: string, value: unknown): void {
  if (!ArrayBuffer.isView(value)) checkBytes(name, value);
}

/** Rejects unknown sort options. The member would use another order, which with a `limit` returns different keys. */
function checkSort(sort: RangeFields['sort']): void {
  if (sort === undefined) return;
  if (!isRecord(sort)) throw wrongType('sort must be { by, order }', sort);
  checkOptions('sort', sort, { by: true, order: true });
  checkOneOf('sort.by', sort.by, Object.keys(sortTargets));
  checkOneOf('sort.order', sort.order, ['ascending', 'descending']);
}

function checkOneOf(name: string, value: string | undefined, known: readonly string[]): void {
  if (value !== undefined && !known.includes(value))
    throw invalidArgument(`${name} must be one of ${known.join(', ')}`);
}

function checkCount(name: string, value: number | undefined): void {
  if (value !== undefined) checkInteger(name, value, 0);
}
