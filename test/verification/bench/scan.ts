/**
 * Benchmarks reading a large range from one member: RangeStream against Range in pages, in alternating rounds. Measures
 * the time until the client has decoded every key, and the growth of the member's resident memory.
 */
import { credentials } from '@grpc/grpc-js';
import { KVClient, RangeRequest, type RangeResponse, type RangeStreamResponse } from '../../../proto/gen/etcd/kv.ts';
import { spreadOf } from '../../integration/e2e/figures.ts';
import { Cluster } from '../../harness/cluster.ts';
import { fill } from '../../harness/fill.ts';
import { memoryOf } from './memory.ts';
import { aligned } from './report.ts';

const VALUE_BYTES = 100;
const MB = 1_000_000;
const GROWTH_MB_MAX = 100;
/** The default page size of the SDK's `scan`, and the largest of the Kubernetes API server. */
const PAGE_SIZES = [1_000, 10_000];
const ALL_KEYS = RangeRequest.fromPartial({ key: Buffer.from('key/'), rangeEnd: Buffer.from('key0') });

export interface ScanOptions {
  readonly rounds: number;
  readonly keys: number;
  readonly nodeArgs: readonly string[];
}

interface Method {
  readonly name: string;
  /** Reads the whole range, and returns the number of keys. */
  readonly read: (client: KVClient) => Promise<number>;
  /** The results, one per round. */
  readonly ms: number[];
  readonly growthMb: number[];
}

export async function runScans({ rounds, keys, nodeArgs }: ScanOptions): Promise<string> {
  const stream = methodOf('RangeStream', readStream);
  const pagings = PAGE_SIZES.map((size) => methodOf(`pages of ${size}`, (client) => readPages(client, size)));
  const methods = [stream, ...pagings];
  const cluster = await Cluster.start({ program: 'quorate', size: 1, nodeArgs });
  try {
    const { leader } = await cluster.untilSettled();
    await fill(leader.spec.endpoint, keys, VALUE_BYTES);
    const client = new KVClient(leader.spec.endpoint, credentials.createInsecure());
    // The stream runs first, so that its first round cannot reuse memory that paging made the member allocate.
    for (let round = 0; round < rounds; round += 1) {
      for (const method of round % 2 === 0 ? methods : methods.toReversed()) {
        const memory = memoryOf(leader.process.pid);
        const beganAt = performance.now();
        const received = await method.read(client);
        if (received !== keys) throw new Error(`${method.name}: ${received} keys instead of ${keys}`);
        method.ms.push(performance.now() - beganAt);
        method.growthMb.push((memory.peak() - memory.now) / MB);
      }
    }
    client.close();
  } finally {
    await cluster.end();
  }
  return reportOf(stream, pagings);
}

function methodOf(name: string, read: Method['read']): Method {
  return { name, read, ms: [], growthMb: [] };
}

async function readStream(client: KVClient): Promise<number> {
  const chunks: AsyncIterable<RangeStreamResponse> = client.rangeStream(ALL_KEYS);
  let keys = 0;
  for await (const { rangeResponse } of chunks) keys += rangeResponse?.kvs.length ?? 0;
  return keys;
}

async function readPages(client: KVClient, size: number): Promise<number> {
  const range = (request: RangeRequest): Promise<RangeResponse> =>
    new Promise((resolve, reject) => {
      client.range(request, (error, response) => (error === null ? resolve(response) : reject(error)));
    });
  let request = { ...ALL_KEYS, limit: BigInt(size) };
  let keys = 0;
  for (;;) {
    const { header, kvs, more } = await range(request);
    keys += kvs.length;
    const last = kvs.at(-1);
    if (!more || last === undefined) return keys;
    const revision = request.revision || (header?.revision ?? 0n);
    request = { ...request, key: Buffer.concat([last.key, Buffer.of(0)]), revision };
  }
}

function reportOf(stream: Method, pagings: readonly Method[]): string {
  const medianMs = ({ ms }: Method): number => spreadOf(ms).median;
  const rows = [stream, ...pagings].map((method) => {
    const { median, min, max } = spreadOf(method.ms);
    const times = [median.toFixed(0), `${min.toFixed(0)}-${max.toFixed(0)}`, (median / medianMs(stream)).toFixed(2)];
    return [method.name, ...times, Math.max(...method.growthMb).toFixed(0)];
  });
  const verdict = (isReached: boolean): string => (isReached ? 'reached' : 'MISSED');
  return [
    aligned([['method', 'ms', '(min-max)', 'time/stream', 'largest memory growth, MB'], ...rows]),
    `streaming is no slower than paging: ${verdict(pagings.every((paging) => medianMs(stream) <= medianMs(paging)))}`,
    `streaming adds less than ${GROWTH_MB_MAX} MB: ${verdict(Math.max(...stream.growthMb) < GROWTH_MB_MAX)}`,
  ].join('\n');
}
