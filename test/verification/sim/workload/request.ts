/** Converts history calls to member requests, and member responses to the history format. */
import type {
  Header,
  Member,
  RangeReply as MemberRangeAnswer,
  RequestOptions,
  TxnOpReply,
} from '../../../../server/member/member.ts';
import type * as commands from '../../../../server/state/model/command.ts';
import type { KeyValue as MemberKeyValue, RangeResult } from '../../../../server/state/model/result.ts';
import type {
  Answer,
  Call,
  Compare,
  KeyValue,
  OpAnswer,
  Put,
  Range,
  RangeAnswer,
  TxnOp,
} from '../../checkers/operation.ts';
import type { CheckedRequest } from '../checks/rights.ts';
import { compact, del, get, put, txn } from '../../../server/node/requests.ts';

export interface Received {
  readonly header: Header;
  readonly answer: Answer;
}

export interface SendOptions extends RequestOptions {
  /** For a compaction: the member responds only after it has removed the old revisions from its disk. */
  readonly isPhysical?: boolean;
}

/** Thrown for a response that is malformed or does not match its request. */
export class WrongShape extends Error {}

/**
 * Sends a call, and invokes `done` or `failed` each time the member settles it, so that settling twice is detectable.
 */
export function send(
  kv: Member,
  call: Call,
  { isPhysical = false, ...options }: SendOptions,
  done: (read: () => Received) => void,
  failed: (error: unknown) => void,
): void {
  switch (call.kind) {
    case 'put':
      kv.put(putOf(call), options).then((given) => done(() => receivedPut(given)), failed);
      return;
    case 'deleteRange':
      kv.deleteRange(del(call.key, call.rangeEnd), options).then((given) => done(() => receivedDelete(given)), failed);
      return;
    case 'range':
      kv.range(queryOf(call, call.read === 'serializable'), options).then(
        (given) => done(() => receivedRange(given)),
        failed,
      );
      return;
    case 'txn':
      kv.txn(txnOf(call), options).then((given) => done(() => receivedTxn(call, given)), failed);
      return;
    case 'compact':
      kv.compact(compact(call.revision), isPhysical, options).then(
        (given) => done(() => receivedCompact(given)),
        failed,
      );
  }
}

/** Returns the member request whose permissions are checked, or undefined for a call that only root may make. */
export function askedOf(call: Call): CheckedRequest | undefined {
  switch (call.kind) {
    case 'range':
      return queryOf(call, isStale(call));
    case 'txn':
      return txnOf(call);
    case 'put':
      return putOf(call);
    case 'deleteRange':
      return del(call.key, call.rangeEnd);
    case 'compact':
      return undefined;
  }
}

/** Returns whether the member may serve the call from stale state. */
export function isStale(call: Call): boolean {
  // A transaction with two empty branches is evaluated locally.
  if (call.kind === 'txn') return call.success.length + call.failure.length === 0;
  return call.kind === 'range' && call.read === 'serializable';
}

function queryOf({ key, rangeEnd = '', revision, limit }: Range, serializable = false): commands.RangeQuery {
  return get(key, { rangeEnd, revision, limit, serializable });
}

function txnOf({ compares, success, failure }: Extract<Call, { kind: 'txn' }>): commands.TxnCommand {
  return txn({ compares: compares.map(compareOf), success: success.map(opOf), failure: failure.map(opOf) });
}

function compareOf(compare: Compare): commands.Compare {
  const { is, ...rest } = compare;
  return { ...rest, rangeEnd: '', result: is };
}

function opOf(op: TxnOp): commands.TxnOp {
  if (op.kind === 'put') return putOf(op);
  return op.kind === 'range' ? queryOf(op) : del(op.key, op.rangeEnd);
}

function putOf({ key, value, lease }: Put): commands.PutCommand {
  return put(key, value, lease === undefined ? {} : { lease: BigInt(lease) });
}

function receivedPut({ header, prevKv }: Awaited<ReturnType<Member['put']>>): Received {
  expectShape(prevKv === undefined, 'an unrequested previous value');
  return { header, answer: { kind: 'put' } };
}

function receivedDelete({ header, deleted, prevKvs }: Awaited<ReturnType<Member['deleteRange']>>): Received {
  expectShape(prevKvs.length === 0, 'unrequested previous values');
  return { header, answer: { kind: 'deleteRange', deleted: count(deleted, 'deleted') } };
}

function receivedRange(given: MemberRangeAnswer): Received {
  return { header: given.header, answer: rangeOf(given) };
}

function receivedCompact({ header }: { readonly header: Header }): Received {
  return { header, answer: { kind: 'compact' } };
}

function receivedTxn(
  call: Extract<Call, { kind: 'txn' }>,
  { header, succeeded, results }: Awaited<ReturnType<Member['txn']>>,
): Received {
  const ops = (given: boolean): readonly TxnOp[] => (given ? call.success : call.failure);
  expectShape(typeof succeeded === 'boolean', 'succeeded is not a boolean');
  const expected = ops(succeeded);
  expectShape(results.length === expected.length, `${results.length} results of ${expected.length} ops`);
  const answers = results.map((result, place) => opAnswerOf(result, expected[place]?.kind, header));
  return { header, answer: { kind: 'txn', succeeded, results: answers } };
}

function opAnswerOf(result: TxnOpReply, expected: TxnOp['kind'] | undefined, header: Header): OpAnswer {
  expectShape(result.kind === expected, `a ${result.kind} answers a ${expected ?? 'missing op'}`);
  if (result.kind === 'txn') throw new WrongShape('a txn in a txn that has none');
  expectShape(count(result.revision, 'revision of an op') <= header.revision, 'an op after its own transaction');
  if (result.kind === 'range') return rangeOf(result);
  return result.kind === 'deleteRange'
    ? { kind: 'deleteRange', deleted: count(result.deleted, 'deleted') }
    : { kind: 'put' };
}

function rangeOf({ kvs, more, count: found }: RangeResult): RangeAnswer {
  expectShape(typeof more === 'boolean', 'more is not a boolean');
  return { kind: 'range', kvs: kvs.map(keyValueOf), more, count: count(found, 'count') };
}

function keyValueOf({ key, value, createRevision, modRevision, version, lease }: MemberKeyValue): KeyValue {
  expectShape(typeof key === 'string' && typeof value === 'string', 'the key or value is not a string');
  expectShape(count(createRevision, 'createRevision') > 0, 'createRevision is 0');
  expectShape(count(modRevision, 'modRevision') >= createRevision, 'modRevision is below createRevision');
  expectShape(count(version, 'version') > 0, 'version is 0');
  const kv = { key, value, createRevision, modRevision, version };
  return lease === 0n ? kv : { ...kv, lease: String(lease) };
}

function count(given: unknown, what: string): number {
  if (typeof given === 'number' && Number.isSafeInteger(given) && given >= 0) return given;
  throw new WrongShape(`${what} is ${String(given)}`);
}

function expectShape(holds: boolean, complaint: string): void {
  if (!holds) throw new WrongShape(complaint);
}
