/** Encodes transactions and decodes their responses. Results are matched to operations by position. */
import { AddRequest, AddResponse, AppendResponse } from '../../proto/gen/etcd/kv.ts';
import { type LeaseId, leaseIdNumber, type Revision } from '../core/ids.ts';
import type { ResponseReader } from './response-reader.ts';
import { MalformedMessage } from './byte-reader.ts';
import { type ByteWriter, DELIMITED } from './byte-writer.ts';
import { type Bytes, bufferFrom, copyOf } from './bytes.ts';
import { readResponse } from './generated-message.ts';
import { boundsOf, type KeyRange, type Namespace, writeRange } from './key-range.ts';
import { readDelete, readOne, readPut, readPutWithPrev, readRange } from './kv-responses.ts';
import {
  type PutFields,
  type RangeFields,
  writeDeleteRequest,
  writePutRequest,
  writeRangeRequest,
} from './kv-requests.ts';
import { type QueueOp, readQueueResult, writeQueueRequest } from './queue-wire.ts';

export type Relation = 'equal' | 'greater' | 'less' | 'notEqual';

export type Condition = KeyCondition | CountCondition | RecoveryCondition;

/** Compares a key's mod revision with the revision of the cluster's last recovery, which is 0 if there was none. */
interface RecoveryCondition {
  readonly key: Bytes;
  readonly is: Relation;
  readonly target: 'recovery';
}

/** A transaction condition on the number of keys in a range. */
interface CountCondition {
  readonly key: KeyRange;
  readonly is: Relation;
  readonly target: 'count';
  readonly operand: number;
}

/** A transaction condition on a key's property. A missing key has version 0 and revisions 0. */
type KeyCondition = { readonly key: Bytes; readonly is: Relation } & (
  | { readonly target: 'version'; readonly operand: number }
  | { readonly target: 'createRevision' | 'modRevision'; readonly operand: Revision }
  | { readonly target: 'value'; readonly operand: Bytes }
  | { readonly target: 'lease'; readonly operand: LeaseId | undefined }
);

/** A transaction runs only if its guard is still held: a lock `name`, or a `key` written at revision `token`. */
export type Guard = {
  readonly token: number;
  /** The default timeout of the transaction, if the guard's lease has an outage grace. */
  readonly waitMs?: number | undefined;
} & ({ readonly name: Buffer } | { readonly key: string });

export type TxnOp =
  | { readonly kind: 'put'; readonly key: Bytes; readonly value: Bytes; readonly options: PutFields }
  | { readonly kind: 'getOne'; readonly key: Bytes }
  | { readonly kind: 'getRange'; readonly range: KeyRange; readonly options: RangeFields }
  | { readonly kind: 'delete'; readonly range: KeyRange; readonly prevKv: boolean }
  | { readonly kind: 'fence'; readonly key: Bytes; readonly token: number }
  | { readonly kind: 'add'; readonly key: Bytes; readonly delta: number; readonly options: AddFields }
  | { readonly kind: 'append'; readonly key: Bytes; readonly value: Bytes; readonly options: Pick<PutFields, 'lease'> }
  | QueueOp
  /** `name` is the lock's name in the cluster, which includes the namespace of its holder. */
  | { readonly kind: 'release'; readonly name: Buffer; readonly attempt: string };

type AddOp = Extract<TxnOp, { kind: 'add' }>;

export interface AddFields extends Pick<PutFields, 'lease'> {
  readonly min?: number | undefined;
  readonly max?: number | undefined;
  /** Skips the operation if the sum is beyond a bound, instead of failing the transaction. */
  readonly reportBounds: boolean;
}

/** The result of an addition. */
export interface AddResult {
  /** False if the sum was beyond `min` or `max`, so that nothing was written. Always true in a transaction. */
  readonly ok: boolean;
  /** The key's value after the call. */
  readonly value: number;
  readonly revision: Revision;
}

/** The result of an append. */
export interface AppendResult {
  /** The new key, including the prefix, decoded as UTF-8. */
  readonly key: string;
  readonly keyBytes: Uint8Array;
  readonly revision: Revision;
}

const relations: Readonly<Record<Relation, number>> = { equal: 0, greater: 1, less: 2, notEqual: 3 };

export function writeTxnRequest(
  writer: ByteWriter,
  namespace: Namespace,
  conditions: readonly Condition[],
  success: readonly TxnOp[],
  failure: readonly TxnOp[],
): void {
  for (const condition of conditions) {
    if (condition.target === 'count') writeCount(writer, namespace, condition);
    else if (condition.target === 'recovery') writeRecovery(writer, namespace, condition);
    else writeCondition(writer, namespace, condition);
  }
  for (const op of success) writeOp(writer, 2, namespace, op);
  for (const op of failure) writeOp(writer, 3, namespace, op);
}

/** Encodes an outer transaction that checks that the locks in `guards` are held, and then runs the nested one. */
export function writeGuardedTxn(
  writer: ByteWriter,
  namespace: Namespace,
  guards: readonly Guard[],
  writeGuarded: () => void,
): void {
  for (const guard of guards) {
    if ('key' in guard) {
      const operand = guard.token as Revision;
      writeCondition(writer, namespace, { key: guard.key, is: 'equal', target: 'modRevision', operand });
      continue;
    }
    const { name, token } = guard;
    const begun = writer.begin(1);
    writer.number(2, GRANT_TARGET);
    writer.bytes(3, undefined, name);
    writer.number(GRANT_TARGET, token);
    writer.end(begun);
  }
  writeNestedTxn(writer, writeGuarded);
}

/** Encodes an outer transaction that checks `premises`, and then runs the nested one. */
export function writePremisedTxn(
  writer: ByteWriter,
  namespace: Namespace,
  premises: readonly Condition[],
  writeNested: () => void,
): void {
  writeTxnRequest(writer, namespace, premises, [], []);
  writeNestedTxn(writer, writeNested);
}

function writeNestedTxn(writer: ByteWriter, writeNested: () => void): void {
  const op = writer.begin(2);
  const txn = writer.begin(4);
  writeNested();
  writer.end(txn);
  writer.end(op);
}

/** Both the enum value `CompareTarget.GRANT` and the field number of `Compare.grant_token`. */
const GRANT_TARGET = 1000;
/** Both the enum value `CompareTarget.COUNT` and the field number of `Compare.count`. */
const COUNT_TARGET = 1001;
const RECOVERY_REVISION_FIELD = 1002;
const RANGE_END_FIELD = 64;

/** The values of the enum `CompareTarget`. The operand of a target is in field 4 plus that value. */
const targets = { version: 0, createRevision: 1, modRevision: 2, value: 3, lease: 4 } as const;

function writeCondition(writer: ByteWriter, namespace: Namespace, { key, is, target, operand }: KeyCondition): void {
  const begun = writer.begin(1);
  writer.number(1, relations[is]);
  writer.number(2, targets[target]);
  writer.bytes(3, namespace, key);
  const field = 4 + targets[target];
  if (target === 'value') writer.delimited(field, undefined, operand);
  else if (target !== 'lease') writer.number(field, operand);
  else if (operand !== undefined) writer.bigint(field, leaseIdNumber(operand));
  writer.end(begun);
}

function writeCount(writer: ByteWriter, namespace: Namespace, { key: range, is, operand }: CountCondition): void {
  const { key, rangeEnd } = boundsOf(namespace, range);
  const begun = writer.begin(1);
  writer.number(1, relations[is]);
  writer.number(2, COUNT_TARGET);
  writer.bytes(3, undefined, key);
  writer.bytes(RANGE_END_FIELD, undefined, rangeEnd);
  writer.number(COUNT_TARGET, operand);
  writer.end(begun);
}

function writeRecovery(writer: ByteWriter, namespace: Namespace, { key, is }: RecoveryCondition): void {
  const begun = writer.begin(1);
  writer.number(1, relations[is]);
  writer.number(2, targets.modRevision);
  writer.bytes(3, namespace, key);
  writer.number(RECOVERY_REVISION_FIELD, 1);
  writer.end(begun);
}

/** The field number of each operation in the `RequestOp.request` oneof. */
const opFields = {
  getOne: 1,
  getRange: 1,
  put: 2,
  delete: 3,
  fence: 1000,
  add: 1001,
  append: 1002,
  enqueue: 1003,
  claim: 1004,
  release: 1005,
  rerun: 1006,
  groupEnqueue: 1007,
  dispatch: 1008,
} as const;

function writeOp(writer: ByteWriter, field: number, namespace: Namespace, op: TxnOp): void {
  const begun = writer.begin(field);
  if (op.kind === 'add') writer.delimited(opFields.add, undefined, encodeAdd(namespace, op));
  else writeRequest(writer, namespace, op);
  writer.end(begun);
}

function writeRequest(writer: ByteWriter, namespace: Namespace, op: Exclude<TxnOp, AddOp>): void {
  const request = writer.begin(opFields[op.kind]);
  switch (op.kind) {
    case 'put':
      writePutRequest(writer, namespace, op.key, op.value, op.options);
      break;
    case 'getOne':
      writeRange(writer, namespace, op.key);
      break;
    case 'getRange':
      writeRangeRequest(writer, namespace, op.range, op.options);
      break;
    case 'delete':
      writeDeleteRequest(writer, namespace, op.range, op.prevKv);
      break;
    case 'fence':
      writer.bytes(1, namespace, op.key);
      writer.number(2, op.token);
      break;
    case 'release':
      writer.bytes(1, undefined, op.name);
      writer.bytes(2, undefined, op.attempt);
      break;
    case 'append':
      // An AppendRequest has the first three fields of a PutRequest.
      writePutRequest(writer, namespace, op.key, op.value, op.options);
      break;
    case 'enqueue':
    case 'rerun':
    case 'groupEnqueue':
    case 'dispatch':
    case 'claim':
      writeQueueRequest(writer, namespace, op);
      break;
  }
  writer.end(request);
}

function encodeAdd(namespace: Namespace, op: AddOp): Uint8Array {
  const key = bufferFrom(boundsOf(namespace, op.key).key);
  const { min, max, lease, reportBounds } = op.options;
  return AddRequest.encode({
    key,
    delta: BigInt(op.delta),
    min: min === undefined ? min : BigInt(min),
    max: max === undefined ? max : BigInt(max),
    lease: lease === undefined ? 0n : leaseIdNumber(lease),
    reportBounds,
  }).finish();
}

export interface DecodedTxn {
  readonly succeeded: boolean;
  readonly revision: Revision;
  /** One result for each operation of the branch that ran. */
  readonly results: readonly unknown[];
  /** Set if a premise was false, so that no branch ran. */
  readonly isStale?: true;
}

/** Scans a TxnResponse and returns `succeeded` and the byte range of each operation's response. */
function readTxnParts(reader: ResponseReader) {
  let succeeded = false;
  const places: { readonly at: number; readonly end: number }[] = [];
  while (!reader.isAtEnd) {
    const tag = reader.tag();
    if (tag === 10) {
      reader.header();
    } else if (tag === 16) {
      succeeded = reader.boolean();
    } else if (tag === 26) {
      const outer = reader.enter();
      places.push({ at: reader.at, end: reader.end });
      reader.leave(outer);
    } else {
      reader.skip(tag);
    }
  }
  return { succeeded, places };
}

/** Decodes a TxnResponse in two passes, because each result's type depends on the branch that `succeeded` selects. */
export function readTxn(reader: ResponseReader, success: readonly TxnOp[], failure: readonly TxnOp[]): DecodedTxn {
  const { succeeded, places } = readTxnParts(reader);
  const { revision } = reader;
  const ops = succeeded ? success : failure;
  if (ops.length !== places.length) throw new MalformedMessage('expected one response per operation');
  const whole = reader.end;
  const results = places.map(({ at, end }, place) => {
    reader.at = at;
    reader.end = end;
    // An operation's revision is the transaction's, unless its response has a header of its own.
    reader.revision = revision;
    return readOpResponse(reader, ops[place] as TxnOp);
  });
  reader.at = whole;
  reader.end = whole;
  reader.revision = revision;
  return { succeeded, revision, results };
}

/** Decodes the response to `writePremisedTxn`. */
export function readPremisedTxn(
  reader: ResponseReader,
  success: readonly TxnOp[],
  failure: readonly TxnOp[],
): DecodedTxn {
  const response = readNestedTxn(reader, () => readTxn(reader, success, failure));
  return response ?? { succeeded: false, revision: reader.revision, results: [], isStale: true };
}

/** Decodes the response to a transaction that only wraps another. Returns undefined if a guard or premise was false. */
export function readNestedTxn(reader: ResponseReader, readNested: () => DecodedTxn): DecodedTxn | undefined {
  const { succeeded: isCurrent, places } = readTxnParts(reader);
  const [place] = places;
  if (!isCurrent || place === undefined) return undefined;
  const { revision, end: whole } = reader;
  reader.at = place.at;
  reader.end = place.end;
  if (reader.tag() !== 34) throw new MalformedMessage('response type does not match its operation');
  reader.enter();
  const response = readNested();
  reader.at = whole;
  reader.end = whole;
  reader.revision = revision;
  return { ...response, revision };
}

function readOpResponse(reader: ResponseReader, op: TxnOp): unknown {
  const tag = reader.tag();
  reader.enter();
  if (tag === 10 && op.kind === 'getOne') return readOne(reader);
  if (tag === 10 && op.kind === 'getRange') return readRange(reader);
  if (tag === 18 && op.kind === 'put') return op.options.prevKv === true ? readPutWithPrev(reader) : readPut(reader);
  if (tag === 18 && op.kind === 'fence') return readPut(reader);
  if (tag === 18 && op.kind === 'release') return undefined;
  if (tag === 26 && op.kind === 'delete') return readDelete(reader, op.prevKv);
  if (tag === opFields.add * 8 + DELIMITED && op.kind === 'add') return readAdd(reader);
  if (tag === opFields.add * 8 + DELIMITED && 'fields' in op) return readQueueResult(reader);
  if (tag === opFields.append * 8 + DELIMITED && op.kind === 'append') return readAppend(reader);
  throw new MalformedMessage('response type does not match its operation');
}

function readAdd(reader: ResponseReader): AddResult {
  const { applied, value } = readResponse(AddResponse, reader);
  return { ok: applied, value: Number(value), revision: reader.revision };
}

function readAppend(reader: ResponseReader): AppendResult {
  const { key } = readResponse(AppendResponse, reader);
  const keyBytes = copyOf(key, reader.namespaceLength, key.length);
  return { key: bufferFrom(keyBytes).toString(), keyBytes, revision: reader.revision };
}
