/** A child process of stalls.long.test.ts that generates loads which could block a member's event loop. */
import { connect } from 'node:http2';
import { constants, setPriority } from 'node:os';
import { setTimeout as delay } from 'node:timers/promises';
import {
  CompactionRequest,
  DeleteRangeRequest,
  DeleteRangeResponse,
  PutRequest,
  RangeRequest,
} from '../../../proto/gen/etcd/kv.ts';
import { fill, keyOf } from '../../harness/fill.ts';
import { serve } from '../../harness/remote-process.ts';
import { RawClient } from '../../harness/raw-client.ts';
import { askWithoutReading } from '../../harness/unread-answers.ts';

const MEBIBYTE = 1024 * 1024;
const MANY_KEYS = 100_000;

type Load = (endpoint: string, until: number) => Promise<void>;

export interface LoadRequest {
  readonly kind: keyof typeof LOADS;
  readonly endpoint: string;
  readonly ms: number;
}

function putOf(key: string, bytes: number): Uint8Array {
  return PutRequest.encode(PutRequest.fromPartial({ key: Buffer.from(key), value: Buffer.alloc(bytes, 'v') })).finish();
}

/** Returns a load of `atOnce` concurrent put loops. Errors are ignored. */
function puts(atOnce: number, bytes: number): Load {
  return async (endpoint, until) => {
    const client = new RawClient(endpoint);
    const putting = async (_: unknown, place: number): Promise<void> => {
      const message = putOf(`k${place}`, bytes);
      while (performance.now() < until) await client.call('/etcdserverpb.KV/Put', message);
    };
    await Promise.all(Array.from({ length: atOnce }, putting));
    client.close();
  };
}

async function leaveUnread(endpoint: string, until: number): Promise<void> {
  const client = new RawClient(endpoint);
  for (let number = 0; number < 20; number += 1)
    await client.call('/etcdserverpb.KV/Put', putOf(`big${number}`, MEBIBYTE));
  const all = RangeRequest.encode(
    RangeRequest.fromPartial({ key: Buffer.from('big'), rangeEnd: Buffer.from('bih') }),
  ).finish();
  const session = connect(`http://${endpoint}`);
  session.on('error', () => undefined);
  for (; performance.now() < until; await delay(50)) askWithoutReading(session, all);
  session.destroy();
  client.close();
}

/** Writes many keys, deletes them in one request and compacts their history. */
async function deleteAndCompact(endpoint: string, until: number): Promise<void> {
  const client = new RawClient(endpoint);
  const call = async (method: string, message: Uint8Array): Promise<Buffer> => {
    const answer = await client.call(`/etcdserverpb.KV/${method}`, message);
    if (!answer.ok) throw new Error(answer.text);
    return answer.bytes;
  };
  const all = DeleteRangeRequest.fromPartial({ key: keyOf(0), rangeEnd: keyOf(MANY_KEYS) });
  while (performance.now() < until) {
    await fill(endpoint, MANY_KEYS, 100);
    const { header } = DeleteRangeResponse.decode(await call('DeleteRange', DeleteRangeRequest.encode(all).finish()));
    const history = CompactionRequest.fromPartial({ revision: header?.revision ?? 0n, physical: true });
    await call('Compact', CompactionRequest.encode(history).finish());
  }
  client.close();
}

const LOADS = {
  'no load': (_, until) => delay(until - performance.now()),
  '40,000 concurrent puts': puts(40_000, 100),
  'unread responses of 20 MB': leaveUnread,
  'values of 1 MiB': puts(4, MEBIBYTE),
  'deleting and compacting 100,000 keys': deleteAndCompact,
} as const satisfies Readonly<Record<string, Load>>;

// The load should keep the members busy without taking CPU time from them.
setPriority(constants.priority.PRIORITY_LOW);
serve(({ kind, endpoint, ms }: LoadRequest) => LOADS[kind](endpoint, performance.now() + ms));
