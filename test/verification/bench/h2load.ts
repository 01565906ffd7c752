/**
 * Generates gRPC load with nghttp2's h2load, which logs one line per request. An h2load process repeats a single
 * request body, so a load on several keys runs several processes, each with one HTTP/2 connection.
 */
import { execFile } from 'node:child_process';
import { readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { percentile } from '../../integration/e2e/figures.ts';

const run = promisify(execFile);
const outputBytesMax = 16 * 1024 * 1024;
const microsPerMs = 1_000;

export interface Load {
  /** host:port */
  readonly endpoint: string;
  /** Full path, such as /etcdserverpb.KV/Put. */
  readonly method: string;
  /** One encoded message for each connection. */
  readonly messages: readonly Uint8Array[];
  /** Calls in flight on each connection. */
  readonly streams: number;
  /** Number of calls per connection. */
  readonly calls: number;
}

/** Totals over all connections. `dataBytes` is the size of all responses, including gRPC length prefixes. */
export interface LoadResult {
  readonly calls: number;
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly dataBytes: number;
}

/** Runs the load. Rejects if any response is not HTTP 200. h2load cannot see the gRPC status in the trailers. */
export async function runLoad(load: Load, folder: string): Promise<LoadResult> {
  const outputs = await Promise.all(load.messages.map((message, index) => runOne(load, message, folder, index)));
  const logs = await Promise.all(outputs.map(({ logFile }) => readLog(logFile)));
  const requests = logs.flat();
  const latencies = requests.map(({ latencyMicros }) => latencyMicros / microsPerMs);
  let firstMicros = Infinity;
  let lastMicros = 0;
  for (const { startMicros, latencyMicros } of requests) {
    firstMicros = Math.min(firstMicros, startMicros);
    lastMicros = Math.max(lastMicros, startMicros + latencyMicros);
  }
  return {
    calls: requests.length,
    perSecond: requests.length / ((lastMicros - firstMicros) / microsPerMs / 1_000),
    p50Ms: percentile(latencies, 0.5),
    p99Ms: percentile(latencies, 0.99),
    dataBytes: outputs.reduce((sum, { dataBytes }) => sum + dataBytes, 0),
  };
}

async function runOne(load: Load, message: Uint8Array, folder: string, index: number) {
  const bodyFile = join(folder, `body-${index}`);
  const logFile = join(folder, `log-${index}`);
  await writeFile(bodyFile, framed(message));
  // h2load would append to an existing log file.
  await rm(logFile, { force: true });
  const { stdout } = await run(
    'h2load',
    [
      ['--clients', '1', '--max-concurrent-streams', String(load.streams), '--requests', String(load.calls)],
      ['--data', bodyFile, '--log-file', logFile],
      ['--header', 'content-type: application/grpc', '--header', 'te: trailers'],
      `http://${load.endpoint}${load.method}`,
    ].flat(),
    { maxBuffer: outputBytesMax },
  );
  return { logFile, dataBytes: dataBytesFrom(stdout, load.calls) };
}

/** Adds gRPC's 5-byte prefix to a message: the compression flag (0) and the length. */
function framed(message: Uint8Array): Buffer {
  const header = Buffer.alloc(5);
  header.writeUInt32BE(message.length, 1);
  return Buffer.concat([header, message]);
}

function dataBytesFrom(output: string, calls: number): number {
  const all = `${calls} total, ${calls} started, ${calls} done, ${calls} succeeded, 0 failed, 0 errored, 0 timeout`;
  if (!output.includes(`requests: ${all}`)) throw new Error(`not every call succeeded:\n${output}`);
  const bytes = /headers \(.*\), .* \((\d+)\) data/.exec(output)?.[1];
  if (bytes === undefined) throw new Error(`unexpected h2load output format:\n${output}`);
  return Number(bytes);
}

/** Parses an h2load log. Its tab-separated columns are start time (Unix µs), HTTP status and latency (µs). */
async function readLog(file: string) {
  const lines = (await readFile(file, 'utf8')).trimEnd().split('\n');
  return lines.map((line) => {
    const [startMicros, httpStatus, latencyMicros] = line.split('\t').map(Number);
    if (startMicros === undefined || latencyMicros === undefined || httpStatus !== 200) {
      throw new Error(`h2load logged a call that failed: ${line}`);
    }
    return { startMicros, latencyMicros };
  });
}
