/** The REST endpoints GET, PUT and DELETE /kv/KEY. The HTTP body is the raw value. */
import { MIMEType } from 'node:util';
import {
  type Compare,
  KVDefinition,
  DeleteRangeRequest,
  PutRequest,
  RangeRequest,
  type RequestOp,
  TxnRequest,
} from '../../../proto/gen/etcd/kv.ts';
import { type Exchange, reply } from '../reply.ts';
import { JSON_TYPE, text } from '../routes.ts';
import type { Calls } from './calls.ts';
import { conditionsOf, isKnown, formatEtag } from './conditions.ts';
import { jsonBytes, keyJson } from './key-json.ts';
import { withLease } from './key-lease.ts';
import { BadRequest, type Target } from './target.ts';

const { range, put, deleteRange, txn } = KVDefinition.methods;

export async function readKey(exchange: Exchange, target: Target, calls: Calls): Promise<void> {
  target.allowOnly('rev', 'list');
  const { headers } = exchange.request;
  const revision = BigInt(target.integer('rev', 1, Number.MAX_SAFE_INTEGER) ?? 0);
  const { header, kvs } = await calls.unary(
    KVDefinition,
    range,
    RangeRequest.create({ key: requireKey(target), revision }),
  );
  const [kv] = kvs;
  const seen = { 'quorate-revision': String(header?.revision) };
  if (kv === undefined) return reply(exchange, text(404, 'there is no such key\n'), seen);
  const tags = { ...seen, etag: formatEtag(kv.modRevision) };
  if (isKnown(kv.modRevision, headers)) {
    exchange.response.writeHead(304, tags).end();
    return;
  }
  const json = headers.accept?.split(',').some(acceptsJson) === true;
  const answer = json
    ? { type: JSON_TYPE, body: Buffer.concat([jsonBytes(keyJson(kv)), Buffer.from('\n')]) }
    : { type: 'application/octet-stream', body: kv.value };
  reply(exchange, { status: 200, ...answer }, { ...tags, vary: 'accept' });
}

/** Returns whether one media range of an `Accept` header requests JSON. */
function acceptsJson(mediaRange: string): boolean {
  try {
    const { essence, params } = new MIMEType(mediaRange);
    return essence === JSON_TYPE && Number(params.get('q') ?? 1) !== 0;
  } catch {
    // Java's default header contains the malformed range `*`.
    return false;
  }
}

export async function writeKey(exchange: Exchange, target: Target, calls: Calls, value: Buffer): Promise<void> {
  target.allowOnly('lease', 'ttl');
  const key = requireKey(target);
  const compare = conditionsOf(key, exchange.request.headers);
  await withLease(target, calls, (lease) => write(exchange, calls, PutRequest.create({ key, value, lease }), compare));
}

/** Puts the key and sends the response. Returns false if a condition failed. */
async function write(exchange: Exchange, calls: Calls, request: PutRequest, compare: Compare[]): Promise<boolean> {
  if (compare.length === 0) {
    const { header } = await calls.unary(KVDefinition, put, request);
    changed(exchange, header?.revision ?? 0n);
    return true;
  }
  const done = await changeIf(exchange, calls, request.key, compare, {
    request: { $case: 'requestPut', value: request },
  });
  if (done !== undefined) changed(exchange, done.revision);
  return done !== undefined;
}

export async function deleteKey(exchange: Exchange, target: Target, calls: Calls): Promise<void> {
  target.allowOnly();
  const key = requireKey(target);
  const compare = conditionsOf(key, exchange.request.headers);
  const request = DeleteRangeRequest.create({ key });
  if (compare.length === 0) {
    const { header, deleted } = await calls.unary(KVDefinition, deleteRange, request);
    removed(exchange, header?.revision ?? 0n, deleted);
    return;
  }
  const change: RequestOp = { request: { $case: 'requestDeleteRange', value: request } };
  const done = await changeIf(exchange, calls, key, compare, change);
  if (done?.result?.response?.$case === 'responseDeleteRange')
    removed(exchange, done.revision, done.result.response.value.deleted);
}

export function requireKey({ name }: Target): Buffer {
  if (name.length === 0) throw new BadRequest('name a key: /kv/KEY, or /kv/?list for all of them');
  return name;
}

/** Applies `change` if the compares hold. Otherwise it sends a 412 response and returns undefined. */
async function changeIf(exchange: Exchange, calls: Calls, key: Buffer, compare: Compare[], change: RequestOp) {
  const readCurrent: RequestOp = {
    request: { $case: 'requestRange', value: RangeRequest.create({ key, keysOnly: true }) },
  };
  const request = TxnRequest.create({ compare, success: [change], failure: [readCurrent] });
  const { header, succeeded, responses } = await calls.unary(KVDefinition, txn, request);
  const [result] = responses;
  const revision = header?.revision ?? 0n;
  if (succeeded) return { revision, result };
  const [kv] = result?.response?.$case === 'responseRange' ? result.response.value.kvs : [];
  const seen = { 'quorate-revision': String(revision) };
  if (kv === undefined) reply(exchange, text(412, 'there is no such key\n'), seen);
  else {
    const tag = formatEtag(kv.modRevision);
    reply(exchange, text(412, `the key has the tag ${tag}\n`), { ...seen, etag: tag });
  }
  return undefined;
}

function changed(exchange: Exchange, revision: bigint): void {
  exchange.response.writeHead(204, { etag: formatEtag(revision), 'quorate-revision': String(revision) }).end();
}

function removed(exchange: Exchange, revision: bigint, count: bigint): void {
  const seen = { 'quorate-revision': String(revision) };
  if (count === 0n) reply(exchange, text(404, 'there is no such key\n'), seen);
  else exchange.response.writeHead(204, seen).end();
}
