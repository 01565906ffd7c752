/**
 * Sends lease keepalives on one stream as fast as the member responds. To keep the client from being the bottleneck,
 * requests are pre-encoded and batched, and responses are only counted. A sample of the responses is fully checked.
 */
import { type ClientHttp2Session, type ClientHttp2Stream, connect } from 'node:http2';
import { performance } from 'node:perf_hooks';
import { LeaseKeepAliveRequest, LeaseKeepAliveResponse } from '../../../proto/gen/etcd/lease.ts';

const frameHeaderBytes = 5;
/** Maximum number of outstanding requests. The client sends more once `atOnceMin` slots are free. */
const inFlight = 2_000;
const atOnceMin = 250;
/** One response in this many is decoded and compared with its request. */
const checkedEvery = 101;
const windowBytes = 8 * 1024 * 1024;

export interface KeepAliveResult {
  readonly perSecond: number;
  /** Event loop utilization of the client. A value near 1 means that the client was the bottleneck. */
  readonly clientBusy: number;
}

/** Renews the given leases round-robin. Every lease must have been granted with a TTL of `ttl` seconds. */
export class KeepAliveLoad {
  readonly #ids: readonly bigint[];
  readonly #ttl: bigint;
  readonly #session: ClientHttp2Session;
  readonly #stream: ClientHttp2Stream;
  /** All requests, framed and concatenated. `#ends[n]` is the end offset of request n. */
  readonly #requests: Buffer;
  readonly #ends: readonly number[];
  /** The bytes received so far of an incomplete response, including its prefix. */
  #partial: Buffer = Buffer.alloc(0);
  #sent = 0;
  #received = 0;
  #goal = 0;
  #reached = (): void => undefined;
  #failed: (error: Error) => void = () => undefined;

  constructor(endpoint: string, ids: readonly bigint[], ttl: bigint) {
    this.#ids = ids;
    this.#ttl = ttl;
    const requests = ids.map((ID) => framed(LeaseKeepAliveRequest.encode({ ID }).finish()));
    this.#requests = Buffer.concat(requests);
    let end = 0;
    this.#ends = requests.map(({ length }) => (end += length));
    this.#session = connect(`http://${endpoint}`, { settings: { initialWindowSize: windowBytes } });
    this.#session.on('connect', () => this.#session.setLocalWindowSize(windowBytes));
    this.#stream = this.#session.request({
      ':method': 'POST',
      ':path': '/etcdserverpb.Lease/LeaseKeepAlive',
      'content-type': 'application/grpc',
      te: 'trailers',
    });
    const broken = (why: string): void => this.#failed(new Error(`the stream of renewals ended: ${why}`));
    this.#session.on('error', (error) => broken(String(error)));
    this.#stream.on('error', (error) => broken(String(error)));
    this.#stream.on('close', () => broken('closed'));
    this.#stream.on('data', (chunk: Buffer) => {
      try {
        this.#take(chunk);
      } catch (error) {
        broken(String(error));
        return;
      }
      this.#sendRequests();
      if (this.#received >= this.#goal) this.#reached();
    });
  }

  /** Sends `renewals` keepalives. Rejects if the stream breaks or a sampled response does not match its request. */
  async run(renewals: number): Promise<KeepAliveResult> {
    const startedAt = performance.now();
    const before = performance.eventLoopUtilization();
    this.#goal += renewals;
    await new Promise<void>((resolve, reject) => {
      this.#reached = resolve;
      this.#failed = reject;
      this.#sendRequests();
    });
    const { utilization } = performance.eventLoopUtilization(before);
    return { perSecond: (renewals * 1_000) / (performance.now() - startedAt), clientBusy: utilization };
  }

  close(): void {
    this.#failed = () => undefined;
    this.#stream.close();
    this.#session.close();
  }

  #sendRequests(): void {
    const until = Math.min(this.#goal, this.#received + inFlight);
    if (until - this.#sent < atOnceMin && until < this.#goal) return;
    const { length } = this.#ids;
    while (this.#sent < until) {
      const from = this.#sent % length;
      const count = Math.min(until - this.#sent, length - from);
      this.#stream.write(this.#requests.subarray(this.#ends[from - 1] ?? 0, this.#ends[from + count - 1]));
      this.#sent += count;
    }
  }

  #take(chunk: Buffer): void {
    const bytes = this.#partial.length === 0 ? chunk : Buffer.concat([this.#partial, chunk]);
    let at = 0;
    while (bytes.length - at >= frameHeaderBytes) {
      const end = at + frameHeaderBytes + bytes.readUInt32BE(at + 1);
      if (end > bytes.length) break;
      if (this.#received % checkedEvery === 0) this.#check(bytes.subarray(at + frameHeaderBytes, end));
      this.#received += 1;
      at = end;
    }
    this.#partial = bytes.subarray(at);
  }

  #check(message: Buffer): void {
    const { ID, TTL } = LeaseKeepAliveResponse.decode(message);
    const expected = this.#ids[this.#received % this.#ids.length];
    if (ID !== expected || TTL !== this.#ttl)
      throw new Error(`expected lease ${expected}, got ${ID} with TTL ${TTL} s`);
  }
}

/** Adds gRPC's 5-byte prefix to a message: the compression flag (0) and the length. */
function framed(message: Uint8Array): Buffer {
  const header = Buffer.alloc(frameHeaderBytes);
  header.writeUInt32BE(message.length, 1);
  return Buffer.concat([header, message]);
}
