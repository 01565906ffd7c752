/**
 * A Connection on which a member of another cluster looks unavailable. Responses name their cluster. Errors do not, and a
 * write cannot be taken back, so both wait for a probe unless the connection is verified.
 */
import type {
  CallStatus,
  Connection,
  Metadata,
  Stream,
  StreamHandler,
  UnaryDone,
  UnaryOptions,
} from '../../transport/transport.ts';
import { clusterIdOfFrame, clusterIdOfResponse } from '../../wire/cluster-id.ts';
import { isHeartbeat } from '../../wire/heartbeat-wire.ts';
import { classifyStatus } from '../call-faults.ts';
import type { ManagedConnection } from '../failover/managed-connection.ts';
import type { ClusterGuard, Verification } from './cluster-guard.ts';

const SESSION = '/quorate.v1.Session/Exchange';
const READS: ReadonlySet<string> = new Set(['/etcdserverpb.KV/Range', '/etcdserverpb.Maintenance/Status']);

export class GuardedConnection implements Connection {
  readonly #guard: ClusterGuard;
  readonly #inner: ManagedConnection;

  constructor(guard: ClusterGuard, inner: ManagedConnection) {
    this.#guard = guard;
    this.#inner = inner;
  }

  unary(method: string, request: Uint8Array, options: UnaryOptions, done: UnaryDone): () => void {
    let cancel: (() => void) | undefined;
    let wasSent = false;
    let isOver = false;
    const end: UnaryDone = (status, response) => {
      if (!isOver) done(status, response);
      isOver = true;
    };
    const send = ({ isOwn, leftMs }: Verification): void => {
      if (isOver) return;
      if (!isOwn) return end(this.#refusal(false), undefined);
      if (leftMs <= 0) return end({ name: 'DEADLINE_EXCEEDED', text: 'no answer in time', wasSent }, undefined);
      wasSent = true;
      cancel = this.#inner.unary(method, request, { ...options, timeoutMs: leftMs }, (status, response) => {
        cancel = undefined;
        if (response === undefined) return this.#checkStatus(status, (checked) => end(checked, undefined));
        const clusterId = clusterIdOfResponse(response);
        if (clusterId === undefined || this.#guard.accepts(this.#inner, clusterId)) end(status, response);
        // A discarded read has had no effect, so its retry does not use the retry budget.
        else end(this.#refusal(!READS.has(method)), undefined);
      });
    };
    if (READS.has(method)) send({ isOwn: true, leftMs: options.timeoutMs });
    else this.#verify(send, options.timeoutMs);
    return () => {
      if (cancel !== undefined || isOver) return cancel?.();
      isOver = true;
      queueMicrotask(() => done({ name: 'CANCELLED', text: 'given up', wasSent }, undefined));
    };
  }

  stream(method: string, metadata: Metadata, handler: StreamHandler): Stream {
    const guard = this.#guard;
    let clusterId: bigint | undefined;
    let refusal: CallStatus | undefined;
    /** The events that wait for a probe, because the first message has not named its cluster. The stream is paused. */
    let held: (() => void)[] | undefined;
    let isFirst = true;
    const refuse = (): void => {
      refusal ??= this.#refusal(true);
      stream.cancel();
    };
    const onChosen = (chosen: bigint): void => {
      if (!isFirst && chosen !== clusterId) refuse();
    };
    const identify = (bytes: Uint8Array): void => {
      isFirst = false;
      clusterId = method === SESSION ? clusterIdOfFrame(bytes) : clusterIdOfResponse(bytes);
      if (clusterId !== undefined || guard.isVerified(this.#inner)) return;
      const events: (() => void)[] = (held = []);
      stream.pause();
      this.#verify(({ isOwn }) => {
        if (isOwn) stream.resume();
        else refuse();
        held = undefined;
        for (const event of events) event();
      });
    };
    const onMessage = (bytes: Uint8Array): void => {
      if (isFirst && !isHeartbeat(bytes)) identify(bytes);
      if (held !== undefined) return void held.push(() => onMessage(bytes));
      if (refusal !== undefined) return;
      if (clusterId !== undefined && !this.#guard.accepts(this.#inner, clusterId)) return refuse();
      if (clusterId !== undefined && method === SESSION) guard.sessions.add(stream);
      handler.onMessage(bytes);
    };
    const onEnd = (status: CallStatus): void => {
      if (held !== undefined) return void held.push(() => onEnd(status));
      guard.listeners.delete(onChosen);
      if (guard.sessions.delete(stream) && guard.sessions.size === 0) guard.failed(this.#inner);
      if (refusal !== undefined) return handler.onEnd(refusal);
      this.#checkStatus(status, (checked) => handler.onEnd(checked), !isFirst);
    };
    const stream = this.#inner.stream(method, metadata, { onMessage, onEnd });
    guard.listeners.add(onChosen);
    return stream;
  }

  close(): void {
    this.#inner.close();
  }

  #verify(done: (result: Verification) => void, timeoutMs = Infinity): void {
    if (this.#guard.isVerified(this.#inner)) return done({ isOwn: true, leftMs: timeoutMs });
    void this.#guard.verify(this.#inner, timeoutMs).then(done).finally(this.#inner.hold());
  }

  /** Replaces an error of another cluster, unless the error causes a failover anyway. */
  #checkStatus(status: CallStatus, done: (status: CallStatus) => void, isIdentified = false): void {
    if (status.name === 'OK' || status.name === 'CANCELLED') return done(status);
    const { shouldFailOver, code, end } = classifyStatus(status);
    // Every other cluster rejects the client's token.
    if (shouldFailOver || code === 'INVALID_AUTH_TOKEN') this.#guard.failed(this.#inner);
    if (shouldFailOver || isIdentified) done(status);
    else this.#verify(({ isOwn }) => done(isOwn ? status : this.#refusal(end !== 'refused')));
  }

  /** Also retires the connection, because a new one may reach the client's cluster behind the same address. */
  #refusal(wasSent: boolean): CallStatus {
    this.#inner.retire();
    return { name: 'UNAVAILABLE', text: 'the member belongs to another cluster', wasSent };
  }
}
