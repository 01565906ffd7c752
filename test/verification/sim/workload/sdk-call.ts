/** Converts history calls to SDK calls, and SDK results to the history format, without interpreting them. */
import { cmp, del, get, put } from '../../../../client/api/txn.ts';
import type { Client } from '../../../../client/client.ts';
import type { CallOptions } from '../../../../client/calls/caller.ts';
import { type Revision, revision } from '../../../../client/core/ids.ts';
import type { KeyRange } from '../../../../client/wire/key-range.ts';
import type { KeyValue as SdkKeyValue } from '../../../../client/wire/key-value.ts';
import type { DeleteResult, RangeResult } from '../../../../client/wire/kv-responses.ts';
import type { Consistency } from '../../../../client/wire/request.ts';
import type { Answer, Call, Compare, KeyValue, OpAnswer, Range, RangeAnswer, TxnOp } from '../../checkers/operation.ts';

export interface SdkAnswer {
  readonly revision: number;
  readonly answer: Answer;
}

export interface SdkCallOptions extends CallOptions {
  readonly consistency: Consistency;
}

export async function callSdk(client: Client, call: Call, options: SdkCallOptions): Promise<SdkAnswer> {
  const writeOptions = { signal: options.signal, timeout: options.timeout };
  switch (call.kind) {
    case 'put': {
      const done = await client.kv.put(bytes(call.key), bytes(call.value), writeOptions);
      return { revision: done.revision, answer: { kind: 'put' } };
    }
    case 'deleteRange': {
      const done = await client.kv.delete(rangeOf(call), writeOptions);
      return { revision: done.revision, answer: { kind: 'deleteRange', deleted: done.deleted } };
    }
    case 'range': {
      const done = await client.kv.list(rangeOf(call), { ...options, limit: call.limit });
      return { revision: done.revision, answer: rangeAnswer(done) };
    }
    case 'txn': {
      const given = client
        .txn()
        .if(...call.compares.map(conditionOf))
        .then(...call.success.map(opOf))
        .else(...call.failure.map(opOf));
      const { ok, results, ...done } = await given.commit(writeOptions);
      const ops = ok ? call.success : call.failure;
      const answers = ops.map((op, place) => opAnswer(op, results[place]));
      return { revision: done.revision, answer: { kind: 'txn', succeeded: ok, results: answers } };
    }
    case 'compact': {
      const done = await client.kv.compact(revision(call.revision), writeOptions);
      return { revision: done.revision, answer: { kind: 'compact' } };
    }
  }
}

function bytes(text: string): Uint8Array {
  return Buffer.from(text, 'latin1');
}

function textOf(given: Uint8Array): string {
  return Buffer.from(given).toString('latin1');
}

function rangeOf({ key, rangeEnd }: { readonly key: string; readonly rangeEnd?: string }): KeyRange {
  return rangeEnd === undefined ? bytes(key) : { start: bytes(key), end: bytes(rangeEnd) };
}

function conditionOf(compare: Compare) {
  const { key, is, target } = compare;
  const of = cmp(bytes(key));
  if (target === 'value') return of.value.equals(bytes(compare.operand));
  const relation = ({ equal: 'equals', greater: 'greaterThan', less: 'lessThan' } as const)[is];
  if (target === 'version') return of.version[relation](compare.operand);
  const operand: Revision = revision(compare.operand);
  return target === 'create' ? of.createRevision[relation](operand) : of.modRevision[relation](operand);
}

function opOf(op: TxnOp) {
  switch (op.kind) {
    case 'put':
      return put(bytes(op.key), bytes(op.value));
    case 'deleteRange':
      return del(rangeOf(op));
    case 'range':
      return get({ start: bytes(op.key), end: bytes(endOf(op)) }, { limit: op.limit });
  }
}

/** Returns the range end of a read. For a single key, the range covers only that key. */
function endOf({ key, rangeEnd }: Range): string {
  return rangeEnd ?? `${key}\0`;
}

/** Converts one transaction result. The casts are needed because the SDK types results by position. */
function opAnswer(op: TxnOp, result: unknown): OpAnswer {
  if (op.kind === 'put') return { kind: 'put' };
  if (op.kind === 'deleteRange') return { kind: 'deleteRange', deleted: (result as DeleteResult).deleted };
  return rangeAnswer(result as RangeResult);
}

function rangeAnswer({ entries, more, count }: Pick<RangeResult, 'entries' | 'more' | 'count'>): RangeAnswer {
  return { kind: 'range', kvs: entries.map(keyValueOf), more, count };
}

function keyValueOf({ keyBytes, value, createRevision, modRevision, version, lease }: SdkKeyValue): KeyValue {
  const kv = { key: textOf(keyBytes), value: textOf(value), createRevision, modRevision, version };
  return lease === undefined ? kv : { ...kv, lease: String(BigInt.asIntN(64, BigInt(`0x${lease}`))) };
}
