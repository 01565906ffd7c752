/** A faulty proxy in front of the keepalive streams of one SDK process. It records what passes, for the checks. */
import { LeaseKeepAliveRequest, LeaseKeepAliveResponse } from '@quorate/proto/etcd/lease.js';
import type { Connection, Stream, StreamHandler, Transport } from '../../../../client/transport/transport.js';
import type { ClientStream } from '../../../../testing/virtual/client-stream.js';

const KEEP_ALIVE = '/etcdserverpb.Lease/LeaseKeepAlive';

export interface ProxiedStream {
  readonly inner: ClientStream;
  readonly address: string;
  /** Whether the proxy drops the bindings, as a member of an older release does. */
  readonly isOld: boolean;
  /** The earliest time at which the member can have received a close. */
  closedAtMs?: number;
  /** When the client saw the stream break without a status from the member. */
  brokeAtMs?: number;
}

export interface SeenRenewal {
  readonly lease: bigint;
  readonly stream: ProxiedStream;
  readonly sentAtMs: number;
  readonly hasEpoch: boolean;
  isAcknowledged: boolean;
  /** Set if the response arrived after the client had moved to another stream. */
  isIgnored?: true;
}

export class KeepaliveProxy implements Transport {
  readonly isSingleCluster = true;
  /** All renewals, in the order in which the client sent them. */
  readonly renewals: SeenRenewal[] = [];
  current: ProxiedStream | undefined;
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
    const stream: Connection['stream'] = (method, metadata, handler) =>
      method === KEEP_ALIVE
        ? this.#open(address, handler, (tap) => connection.stream(method, metadata, tap) as ClientStream)
        : connection.stream(method, metadata, handler);
    return { ...connection, stream };
  }

  /** Closes the member's side of the current stream after `afterMs`. Returns false if the stream is already broken. */
  closeMemberSide(afterMs: number): boolean {
    if (this.current?.inner.isIntact !== true) return false;
    this.current.closedAtMs = this.#nowMs() + afterMs;
    this.current.inner.disconnect(afterMs);
    return true;
  }

  #open(address: string, handler: StreamHandler, open: (tap: StreamHandler) => ClientStream): Stream {
    const pending: SeenRenewal[] = [];
    const inner = open({
      onMessage: (bytes) => {
        const { ID, TTL } = LeaseKeepAliveResponse.decode(bytes);
        const renewal = ID === 0n ? undefined : pending.shift();
        if (renewal !== undefined) renewal.isAcknowledged = TTL > 0n;
        if (renewal !== undefined && stream !== this.current) renewal.isIgnored = true;
        handler.onMessage(bytes);
      },
      onEnd: (status) => {
        if (status.name === 'UNAVAILABLE' && status.quorateCode === undefined) stream.brokeAtMs = this.#nowMs();
        handler.onEnd(status);
      },
    });
    const stream: ProxiedStream = { inner, address, isOld: this.isNextOld };
    this.current = stream;
    this.isNextOld = false;
    const send = (bytes: Uint8Array): void => {
      const { ID, binding } = LeaseKeepAliveRequest.decode(bytes);
      const hasEpoch = Boolean(binding?.epoch);
      const renewal = { lease: ID, stream, sentAtMs: this.#nowMs(), hasEpoch, isAcknowledged: false };
      pending.push(renewal);
      this.renewals.push(renewal);
      inner.send(stream.isOld ? LeaseKeepAliveRequest.encode({ ID }).finish() : bytes);
    };
    return { send, pause: () => inner.pause(), resume: () => inner.resume(), cancel: () => inner.cancel() };
  }
}
