/** The REST endpoints POST /kv/KEY?add=DELTA and POST /kv/PREFIX?append. */
import {
  AddRequest,
  Compare,
  Compare_CompareResult,
  KVDefinition,
  type RequestOp,
  TxnRequest,
} from '../../../proto/gen/etcd/kv.ts';
import { type Exchange, reply } from '../reply.ts';
import { JSON_TYPE, text } from '../routes.ts';
import type { Calls } from './calls.ts';
import { formatEtag } from './conditions.ts';
import { textOrBase64Field } from './key-json.ts';
import { ttlOf, withLease } from './key-lease.ts';
import { requireKey } from './keys.ts';
import { BadRequest, type Target } from './target.ts';

export async function addOrAppend(exchange: Exchange, target: Target, calls: Calls, body: Buffer): Promise<void> {
  requireKey(target);
  if (target.flag('append')) return append(exchange, target, calls, body);
  if (!target.has('add')) throw new BadRequest('POST needs the parameter add or append: use PUT to write a value');
  return add(exchange, target, calls);
}

async function add(exchange: Exchange, target: Target, calls: Calls): Promise<void> {
  target.allowOnly('add', 'min', 'max', 'ttl', 'append');
  const key = requireKey(target);
  const [delta = 0n, min, max] = ['add', 'min', 'max'].map((name) => {
    const value = target.integer(name, Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER);
    return value === undefined ? value : BigInt(value);
  });
  const send = async (lease: bigint, compare: Compare[] = []): Promise<boolean> => {
    const value = AddRequest.create({ key, delta, min, max, lease });
    const { response, headers } = await run(calls, { request: { $case: 'requestAdd', value } }, compare);
    if (response?.$case === 'responseAdd') reply(exchange, text(200, `${response.value.value}\n`), headers);
    return response !== undefined;
  };
  // Only an addition that creates the key needs a lease, so the first attempt requires that the key exists.
  if (ttlOf(target) !== undefined && (await send(0n, [Compare.create({ key, result: Compare_CompareResult.GREATER })])))
    return;
  await withLease(target, calls, send);
}

async function append(exchange: Exchange, target: Target, calls: Calls, value: Buffer): Promise<void> {
  target.allowOnly('append', 'lease', 'ttl');
  await withLease(target, calls, async (lease) => {
    const op: RequestOp = { request: { $case: 'requestAppend', value: { prefix: requireKey(target), value, lease } } };
    const { response, headers } = await run(calls, op, []);
    if (response?.$case !== 'responseAppend') return false;
    const body = `${JSON.stringify(textOrBase64Field('key', response.value.key))}\n`;
    reply(exchange, { status: 201, type: JSON_TYPE, body }, headers);
    return true;
  });
}

/** Runs one operation in a transaction. `response` is undefined if a comparison failed. */
async function run(calls: Calls, op: RequestOp, compare: Compare[]) {
  const request = TxnRequest.create({ compare, success: [op] });
  const { header, responses } = await calls.unary(KVDefinition, KVDefinition.methods.txn, request);
  const revision = header?.revision ?? 0n;
  return {
    response: responses[0]?.response,
    headers: { etag: formatEtag(revision), 'quorate-revision': String(revision) },
  };
}
