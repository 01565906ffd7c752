/**
 * The loads of the `unary` benchmark: h2load sends puts or linearizable gets to the leader. h2load counts every HTTP 200
 * as a success, so the key versions in the store and the response sizes prove that the calls succeeded.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PutRequest, RangeRequest, RangeResponse } from '../../../proto/gen/etcd/kv.ts';
import { RawClient } from '../../harness/raw-client.ts';
import type { Load, Run } from './compare.ts';
import type { Contender } from './contender.ts';
import { invalidResult } from './lineup.ts';
import { runLoad } from './h2load.ts';
import type { KeyLoads } from './sdk.ts';

type Operation = KeyLoads['operations'][number];

const VALUE = Buffer.alloc(256, 'v');
const FRAME_HEADER_BYTES = 5;
const METHODS = { put: '/etcdserverpb.KV/Put', get: '/etcdserverpb.KV/Range' } as const;
const CONNECTIONS_MAX = 8;
/** The assumed throughput before the first measurement. */
const FIRST_PER_SECOND = 1_000;

export function unaryLoads({ operations, inFlights }: KeyLoads): readonly Load[] {
  return inFlights
    .toSorted((a, b) => b - a)
    .flatMap((inFlight) =>
      operations.map((operation) => ({
        name: `${operation}, ${inFlight}`,
        programs: ['quorate', 'etcd'],
        targets: operation === 'put' && inFlight === 1024 ? { 'quorate / etcd': 1 } : undefined,
        start: (contender) => startRun(contender, operation, inFlight),
      })),
    );
}

/** Each connection reads or writes its own key. */
async function startRun(
  { name, target: { endpoint } }: Contender,
  operation: Operation,
  inFlight: number,
): Promise<Run> {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-bench-'));
  const client = new RawClient(endpoint);
  const keys = Array.from({ length: Math.min(inFlight, CONNECTIONS_MAX) }, (_, index) => `bench/${index}`);
  const streams = inFlight / keys.length;
  const callEach = (what: Operation): Promise<readonly Buffer[]> =>
    Promise.all(
      keys.map(async (key) => {
        const response = await client.call(METHODS[what], messageFor(what, key));
        if (!response.ok) throw invalidResult(name, `${what} ${key}: ${response.code} ${response.text}`);
        return response.bytes;
      }),
    );
  const storedPuts = async (): Promise<number> =>
    (await callEach('get')).reduce((sum, bytes) => sum + Number(RangeResponse.decode(bytes).kvs[0]?.version), 0);
  /** The total size of one response per key. Sizes only grow, because revisions do. */
  const responseBytes = async (): Promise<number> =>
    (await callEach(operation)).reduce((sum, bytes) => sum + FRAME_HEADER_BYTES + bytes.length, 0);
  await callEach('put');
  let perSecond = FIRST_PER_SECOND;
  return {
    async measure(seconds) {
      const calls = Math.max(streams, Math.ceil((perSecond * seconds) / keys.length));
      const least = calls * (await responseBytes());
      const putsBefore = await storedPuts();
      const messages = keys.map((key) => messageFor(operation, key));
      const result = await runLoad({ endpoint, method: METHODS[operation], messages, streams, calls }, folder);
      const stored = (await storedPuts()) - putsBefore;
      const most = calls * (await responseBytes());
      const expected = operation === 'put' ? calls * keys.length : 0;
      if (stored !== expected) throw invalidResult(name, `${stored} puts are stored, not ${expected}`);
      if (result.dataBytes < least || result.dataBytes > most) {
        throw invalidResult(name, `${result.dataBytes} bytes of responses, not ${least} to ${most}`);
      }
      perSecond = result.perSecond;
      return result;
    },
    async end() {
      client.close();
      await rm(folder, { recursive: true });
    },
  };
}

function messageFor(operation: Operation, key: string): Uint8Array {
  const bytes = Buffer.from(key);
  if (operation === 'get') return RangeRequest.encode(RangeRequest.fromPartial({ key: bytes })).finish();
  return PutRequest.encode(PutRequest.fromPartial({ key: bytes, value: VALUE })).finish();
}
