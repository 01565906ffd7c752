/** Encodes transactions and decodes their responses. Results are matched to operations by position. */
import { type LeaseId, leaseIdNumber, type Revision } from '../core/ids.js';
import type { ResponseReader } from './response-reader.js';
import { MalformedMessage } from './byte-reader.js';
import type { ByteWriter } from './byte-writer.js';
import type { Bytes } from './bytes.js';
import { type KeyRange, type Namespace, writeRange } from './key-range.js';
import { readDelete, readOne, readPut, readPutWithPrev, readRange } from './kv-responses.js';
import {
  type PutFields,
  type RangeFields,
  writeDeleteRequest,
  writePutRequest,
  writeRangeRequest,
} from './kv-requests.js';

export type Relation = 'equal' | 'greater' | 'less' | 'notEqual';

/** A transaction condition on a key's property. A missing key has version 0 and revisions 0. */
export type Condition = { readonly key: Bytes; readonly is: Relation } & (
  | { readonly target: 'version'; readonly operand: number }
  | { readonly target: 'createRevision' | 'modRevision'; readonly operand: Revision }
  | { readonly target: 'value'; readonly operand: Bytes }
  | { readonly target: 'lease'; readonly operand: LeaseId | undefined }
);

/** A grant (lock name and fencing token) that must still be held for a transaction to run at all. */
export interface Guard {
  readonly name: Buffer;
  readonly token: number;
}

export type TxnOp =
  | { readonly kind: 'put'; readonly key: Bytes; readonly value: Bytes; readonly options: PutFields }
  | { readonly kind: 'getOne'; readonly key: Bytes }
  | { readonly kind: 'getRange'; readonly range: KeyRange; readonly options: RangeFields }
  | { readonly kind: 'delete'; readonly range: KeyRange; readonly prevKv: boolean }
  | { readonly kind: 'fence'; readonly key: Bytes; readonly token: number };

const relations: Readonly<Record<Relation, number>> = { equal: 0, greater: 1, less: 2, notEqual: 3 };

export function writeTxnRequest(
  writer: ByteWriter,
  namespace: Namespace,
  conditions: readonly Condition[],
  success: readonly TxnOp[],
  failure: readonly TxnOp[],
): void {
  for (const condition of conditions) writeCondition(writer, namespace, condition);
  for (const op of success) writeOp(writer, 2, namespace, op);
  for (const op of failure) writeOp(writer, 3, namespace, op);
}

/** Encodes an outer transaction that checks that the locks in `guards` are held, and then runs the nested one. */
export function writeGuardedTxn(writer: ByteWriter, guards: readonly Guard[], writeGuarded: () => void): void {
  for (const { name, token } of guards) {
    const begun = writer.begin(1);
    writer.number(2, GRANT_TARGET);
    writer.bytes(3, undefined, name);
    writer.number(GRANT_TARGET, token);
    writer.end(begun);
  }
  const op = writer.begin(2);
  const txn = writer.begin(4);
  writeGuarded();
  writer.end(txn);
  writer.end(op);
}

/** Both the enum value `CompareTarget.GRANT` and the field number of `Compare.grant_token`. */
const GRANT_TARGET = 1000;

/** The values of the enum `CompareTarget`. The operand of a target is in field 4 plus that value. */
const targets = { version: 0, createRevision: 1, modRevision: 2, value: 3, lease: 4 } as const;

function writeCondition(writer: ByteWriter, namespace: Namespace, { key, is, target, operand }: Condition): void {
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

/** The field number of each operation in the `RequestOp.request` oneof. */
const opFields = { getOne: 1, getRange: 1, put: 2, delete: 3, fence: 1000 } as const;

function writeOp(writer: ByteWriter, field: number, namespace: Namespace, op: TxnOp): void {
  const begun = writer.begin(field);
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
  }
  writer.end(request);
  writer.end(begun);
}

export interface DecodedTxn {
  readonly succeeded: boolean;
  readonly revision: Revision;
  /** One result for each operation of the branch that ran. */
  readonly results: readonly unknown[];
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

/** Decodes the response to a transaction that required locks. Returns undefined if one was no longer held. */
export function readGuardedTxn(
  reader: ResponseReader,
  success: readonly TxnOp[],
  failure: readonly TxnOp[],
): DecodedTxn | undefined {
  const { succeeded: isCurrent, places } = readTxnParts(reader);
  const [place] = places;
  if (!isCurrent || place === undefined) return undefined;
  const { revision, end: whole } = reader;
  reader.at = place.at;
  reader.end = place.end;
  if (reader.tag() !== 34) throw new MalformedMessage('response type does not match its operation');
  reader.enter();
  const response = readTxn(reader, success, failure);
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
  if (tag === 26 && op.kind === 'delete') return readDelete(reader, op.prevKv);
  throw new MalformedMessage('response type does not match its operation');
}
