/**
 * Records every put in a cluster from the first revision on, with a raw gRPC watch that does not use the SDK. If its
 * member is killed, it resumes on the next member.
 */
import { Client, type ClientDuplexStream, credentials } from '@grpc/grpc-js';
import { Event_EventType } from '../../../../../proto/gen/etcd/mvcc.ts';
import { WatchCreateRequest, WatchRequest, WatchResponse } from '../../../../../proto/gen/etcd/watch.ts';
import { until } from '../../../../harness/cluster.ts';
import type { LoggedPut } from './write-call.ts';

const passBytes = (bytes: Buffer): Buffer => bytes;
const firstRevision = 2;
const retryMs = 50;
/** Values are truncated to this length, because only the write ID at their start matters. */
const valueLengthMax = 64;

export class WatchedLog {
  readonly puts: LoggedPut[] = [];
  /** How many times the watch was resumed on a new stream. */
  resumed = 0;
  readonly #clients: readonly Client[];
  #next = firstRevision;
  #turn = 0;
  #call: ClientDuplexStream<Buffer, Buffer> | undefined;
  #timer: NodeJS.Timeout | undefined;
  #failure: Error | undefined;
  #isStopped = false;

  /** `endpoints` are the members' own `host:port` addresses, not those of proxies. */
  constructor(endpoints: readonly string[]) {
    this.#clients = endpoints.map(
      (endpoint) =>
        new Client(endpoint, credentials.createInsecure(), {
          'grpc.max_receive_message_length': -1,
          'grpc.use_local_subchannel_pool': 1,
        }),
    );
    this.#open();
  }

  /** Resolves once all events up to `revision` are recorded. Rejects if the watch saw anything but puts in order. */
  async untilRevision(revision: number, timeoutMs: number): Promise<void> {
    await until(`revision ${revision} in the log`, timeoutMs, async () => {
      if (this.#failure !== undefined) throw this.#failure;
      return this.#next > revision ? true : undefined;
    });
  }

  stop(): void {
    this.#isStopped = true;
    clearTimeout(this.#timer);
    this.#call?.cancel();
    for (const client of this.#clients) client.close();
  }

  #open(): void {
    const client = this.#clients[this.#turn % this.#clients.length];
    if (client === undefined) throw new Error('there is no member to watch');
    const call = client.makeBidiStreamRequest('/etcdserverpb.Watch/Watch', passBytes, passBytes);
    this.#call = call;
    let isOver = false;
    const end = (): void => {
      if (isOver || this.#isStopped) return;
      isOver = true;
      this.#turn += 1;
      this.resumed += 1;
      this.#timer = setTimeout(() => this.#open(), retryMs);
    };
    call.on('error', end);
    call.on('end', end);
    call.on('data', (bytes: Buffer) => {
      if (!isOver) this.#read(WatchResponse.decode(bytes));
    });
    const everything = Buffer.from('\0');
    const value = WatchCreateRequest.fromPartial({
      key: everything,
      rangeEnd: everything,
      startRevision: BigInt(this.#next),
    });
    call.write(Buffer.from(WatchRequest.encode({ requestUnion: { $case: 'createRequest', value } }).finish()));
  }

  /** Records a response's events. A response always contains whole revisions. */
  #read({ events, canceled, cancelReason }: WatchResponse): void {
    if (canceled) this.#failure ??= new Error(`the watch was ended: ${cancelReason}`);
    let newest = this.#next - 1;
    for (const { type, kv } of events) {
      if (kv === undefined || type !== Event_EventType.PUT) {
        this.#failure ??= new Error(`an event that is no put, after revision ${newest}`);
        continue;
      }
      const revision = Number(kv.modRevision);
      if (revision < this.#next) this.#failure ??= new Error(`revision ${revision} was received twice`);
      const value = kv.value.subarray(0, valueLengthMax).toString();
      this.puts.push({ revision, key: kv.key.toString(), value, version: Number(kv.version) });
      newest = Math.max(newest, revision);
    }
    this.#next = newest + 1;
  }
}

/** Reads the whole log up to `revision` from one member. */
export async function logOf(endpoint: string, revision: number, timeoutMs: number): Promise<readonly LoggedPut[]> {
  const log = new WatchedLog([endpoint]);
  try {
    await log.untilRevision(revision, timeoutMs);
    return log.puts;
  } finally {
    log.stop();
  }
}
