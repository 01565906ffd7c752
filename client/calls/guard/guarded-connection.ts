/** A Connection that delivers only responses of the cluster that a ClusterGuard allows. */
import type {
  CallStatus,
  MemberConnection,
  Metadata,
  PooledConnection,
  Stream,
  StreamHandler,
  UnaryDone,
  UnaryOptions,
} from '../../transport/transport.js';
import { clusterIdOfFrame, clusterIdOfResponse } from '../../wire/cluster-id.js';
import { classifyStatus } from '../call-faults.js';
import type { ClusterGuard } from './cluster-guard.js';

const SESSION = '/quorate.v1.Session/Exchange';
const RANGE = '/etcdserverpb.KV/Range';
const RANGE_STREAM = '/etcdserverpb.KV/RangeStream';
const ignore = (): void => undefined;

export class GuardedConnection implements MemberConnection {
  readonly #guard: ClusterGuard;
  readonly #address: string;
  readonly #inner: MemberConnection;

  constructor(guard: ClusterGuard, address: string, inner: MemberConnection) {
    this.#guard = guard;
    this.#address = address;
    this.#inner = inner;
  }

  get pooled(): PooledConnection | undefined {
    return this.#inner.pooled;
  }

  get bytesReceived(): number {
    return this.#inner.bytesReceived ?? 0;
  }

  unary(method: string, request: Uint8Array, options: UnaryOptions, done: UnaryDone): () => void {
    const guard = this.#guard;
    let cancel: (() => void) | undefined;
    let wasSent = false;
    let isOver = false;
    const end: UnaryDone = (status, response) => {
      if (!isOver) done(status, response);
      isOver = true;
    };
    const send = (): void => {
      if (isOver) return;
      if (guard.conflict !== undefined) return end(this.#refusal(false), undefined);
      wasSent = true;
      cancel = this.#inner.unary(method, request, options, (status, response) => {
        cancel = undefined;
        this.#checkResponse(status, response, end);
      });
    };
    guard.poll();
    // A read from another cluster can be discarded afterwards. A write cannot, so the member is verified first.
    if (guard.conflict !== undefined) void Promise.resolve(guard.survey).then(send);
    else if (method === RANGE || guard.isVerified(this.#address)) send();
    else
      void guard
        .verify(this.#address)
        .then(() => guard.survey)
        .then(send);
    return () => {
      if (cancel !== undefined || isOver) return cancel?.();
      isOver = true;
      queueMicrotask(() => done({ name: 'CANCELLED', text: 'given up', wasSent }, undefined));
    };
  }

  #checkResponse(status: CallStatus, response: Uint8Array | undefined, end: UnaryDone): void {
    const guard = this.#guard;
    if (isMemberFailure(status)) guard.failed(this.#address);
    const clusterId = response && clusterIdOfResponse(response);
    if (clusterId === undefined || guard.accepts(this.#address, clusterId)) return end(status, response);
    void guard.survey?.then(() =>
      guard.clusterId === clusterId ? end(status, response) : end(this.#refusal(true), undefined),
    );
  }

  stream(method: string, metadata: Metadata, handler: StreamHandler): Stream {
    const guard = this.#guard;
    // Only the last chunk of a range stream has a header. If the stream is refused, the scan reads pages instead.
    if (guard.conflict !== undefined || (method === RANGE_STREAM && !guard.isVerified(this.#address))) {
      const status = this.#refusal(false);
      guard.poll();
      queueMicrotask(() => handler.onEnd(status));
      return { send: ignore, pause: ignore, resume: ignore, cancel: ignore };
    }
    let clusterId = method === RANGE_STREAM ? guard.clusterId : undefined;
    let refusal: CallStatus | undefined;
    const endIfRefused = (): void => {
      if (guard.conflict === undefined && (clusterId === undefined || clusterId === guard.clusterId)) return;
      refusal ??= this.#refusal(true);
      stream.cancel();
    };
    const stream = this.#inner.stream(method, metadata, {
      onMessage: (bytes) => {
        if (clusterId === undefined) {
          clusterId = method === SESSION ? clusterIdOfFrame(bytes) : clusterIdOfResponse(bytes);
          if (clusterId !== undefined && !guard.accepts(this.#address, clusterId)) endIfRefused();
          else if (clusterId !== undefined && method === SESSION) guard.sessions.add(stream);
        }
        if (refusal !== undefined) return;
        handler.onMessage(bytes);
        guard.poll();
      },
      onEnd: (status) => {
        guard.listeners.delete(endIfRefused);
        guard.sessions.delete(stream);
        // A canceled stream shows an outage only if it leaves the client without a session stream.
        const isOutage =
          status.name === 'CANCELLED'
            ? method === SESSION && guard.sessions.size === 0
            : method === SESSION || isMemberFailure(status);
        if (isOutage) guard.failed(this.#address);
        handler.onEnd(refusal ?? status);
      },
    });
    guard.listeners.add(endIfRefused);
    return stream;
  }

  close(): void {
    this.#inner.close();
  }

  #refusal(wasSent: boolean): CallStatus {
    const { conflict } = this.#guard;
    if (conflict === undefined) return { name: 'UNAVAILABLE', text: 'the member belongs to another cluster', wasSent };
    return { name: 'UNAVAILABLE', text: conflict, wasSent, quorateCode: 'MULTIPLE_CLUSTERS', quorateDetail: conflict };
  }
}

/** A rejected token counts too, because every other cluster rejects it. */
function isMemberFailure(status: CallStatus): boolean {
  if (status.name === 'OK') return false;
  const { shouldFailOver, code } = classifyStatus(status);
  return shouldFailOver || code === 'INVALID_AUTH_TOKEN';
}
