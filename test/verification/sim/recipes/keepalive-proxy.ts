/** A faulty proxy in front of the keepalive streams of one SDK process. It records what passes, for the checks. */
import { LeaseKeepAliveRequest, LeaseKeepAliveResponse } from '../../../../proto/gen/etcd/lease.ts';
import type { Connection, Stream, StreamHandler, Transport } from '../../../../client/transport/transport.ts';
import { HEARTBEATS_HEADER } from '../../../../common/heartbeats.ts';
import type { ClientStream } from '../../../../testing/virtual/client-stream.ts';

const KEEP_ALIVE = '/etcdserverpb.Lease/LeaseKeepAlive';

export interface ProxiedStream {
  readonly inner: ClientStream;
  readonly address: string;
  /** Whether the proxy drops the bindings and the request for heartbeats, as a member of an older release does. */
  readonly isOld: boolean;
  /** The earliest time at which the member can have received a close. */
  closedAtMs?: number;
  /** When the client saw the stream break without a status from the member. */
  brokeAtMs?: number;
}

/** One renewal on one stream. */
export interface SeenRenewal {
  readonly lease: bigint;
  readonly stream: ProxiedStream;
  readonly sentAtMs: number;
  /** Equal for the copies of a renewal on several streams. Undefined without `releaseOnDisconnect`. */
  readonly sequence: bigint | undefined;
  readonly hasEpoch: boolean;
  isAcknowledged: boolean;
}

export class KeepaliveProxy implements Transport {
  readonly isSingleCluster = true;
  /** All renewals, in the order in which the client sent them. */
  readonly renewals: SeenRenewal[] = [];
  /** The streams that have not ended for the client: the main stream, the spare, and their candidates. */
  readonly open = new Set<ProxiedStream>();
  /** Whether the next stream reaches a member of an older release. */
  isNextOld = false;
  readonly #inner: Transport;
  readonly #nowMs: () => number;

  constructor(inner: Transport, nowMs: () => number) {
    this.#inner = inner;
    this.#nowMs = nowMs;
  }

  connect(address: string): Connection {
    const connection = this.#inner.connect(address);
    const stream: Connection['stream'] = (method, metadata, handler) => {
      if (method !== KEEP_ALIVE) return connection.stream(method, metadata, handler);
      const { [HEARTBEATS_HEADER]: _, ...withoutHeartbeats } = metadata;
      const passed = this.isNextOld ? withoutHeartbeats : metadata;
      return this.#open(address, handler, (tap) => connection.stream(method, passed, tap) as ClientStream);
    };
    return { ...connection, stream };
  }

  get intact(): readonly ProxiedStream[] {
    return [...this.open].filter(({ inner }) => inner.isIntact);
  }

  /** Closes the member's side of an intact stream after `afterMs`. */
  closeMemberSide(stream: ProxiedStream, afterMs: number): void {
    stream.closedAtMs = this.#nowMs() + afterMs;
    stream.inner.disconnect(afterMs);
  }

  #open(address: string, handler: StreamHandler, open: (tap: StreamHandler) => ClientStream): Stream {
    const pending: SeenRenewal[] = [];
    const inner = open({
      onMessage: (bytes) => {
        const { ID, TTL } = LeaseKeepAliveResponse.decode(bytes);
        const renewal = ID === 0n ? undefined : pending.shift();
        if (renewal !== undefined) renewal.isAcknowledged = TTL > 0n;
        handler.onMessage(bytes);
      },
      onEnd: (status) => {
        if (status.name === 'UNAVAILABLE' && status.quorateCode === undefined) stream.brokeAtMs = this.#nowMs();
        this.open.delete(stream);
        handler.onEnd(status);
      },
    });
    const stream: ProxiedStream = { inner, address, isOld: this.isNextOld };
    this.open.add(stream);
    this.isNextOld = false;
    const send = (bytes: Uint8Array): void => {
      const { ID, binding } = LeaseKeepAliveRequest.decode(bytes);
      const hasEpoch = Boolean(binding?.epoch);
      const renewal = {
        lease: ID,
        stream,
        sentAtMs: this.#nowMs(),
        sequence: binding?.sequence,
        hasEpoch,
        isAcknowledged: false,
      };
      pending.push(renewal);
      this.renewals.push(renewal);
      inner.send(stream.isOld ? LeaseKeepAliveRequest.encode({ ID }).finish() : bytes);
    };
    return { send, pause: () => inner.pause(), resume: () => inner.resume(), cancel: () => inner.cancel() };
  }
}
