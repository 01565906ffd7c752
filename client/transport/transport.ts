/**
 * The interface between the client and the network. A transport carries opaque bytes and ends every call exactly once.
 * The package has a gRPC and an in-process implementation, and tests can supply their own.
 */

/** The name of a gRPC status code. */
export type StatusName =
  | 'OK'
  | 'CANCELLED'
  | 'UNKNOWN'
  | 'INVALID_ARGUMENT'
  | 'DEADLINE_EXCEEDED'
  | 'NOT_FOUND'
  | 'ALREADY_EXISTS'
  | 'PERMISSION_DENIED'
  | 'RESOURCE_EXHAUSTED'
  | 'FAILED_PRECONDITION'
  | 'ABORTED'
  | 'OUT_OF_RANGE'
  | 'UNIMPLEMENTED'
  | 'INTERNAL'
  | 'UNAVAILABLE'
  | 'DATA_LOSS'
  | 'UNAUTHENTICATED';

/** The final status of a call or stream. `callError` converts a failed status to a `QuorateError`. */
export interface CallStatus {
  readonly name: StatusName;
  /** The error message from the member, or from the transport if no member responded. */
  readonly text: string;
  /** False only if no part of the request left this process, which makes a retry safe. */
  readonly wasSent: boolean;
  /** Quorate's error code, from the `quorate-code` trailer. etcd servers do not send it. */
  readonly quorateCode?: string | undefined;
  /** A human-readable explanation of the error, from the `quorate-detail` trailer. */
  readonly quorateDetail?: string | undefined;
}

/** gRPC request metadata (headers), such as the auth token. */
export type Metadata = Readonly<Record<string, string>>;

/** Options for {@link Connection.unary}. */
export interface UnaryOptions {
  /** The call's timeout in milliseconds. It is sent to the member, so that the member can drop expired requests. */
  readonly timeoutMs: number;
  readonly metadata?: Metadata | undefined;
}

/** Receives the result of a unary call, exactly once and asynchronously. `response` is set if the status is `OK`. */
export type UnaryDone = (status: CallStatus, response: Uint8Array | undefined) => void;

/** Receives the messages and the final status of a {@link Stream}. */
export interface StreamHandler {
  /** Called for each message, never before {@link Connection.stream} has returned. The handler may keep the bytes. */
  onMessage(bytes: Uint8Array): void;
  /** Called exactly once as the last callback, even if the client canceled the stream. */
  onEnd(status: CallStatus): void;
}

/** The client's side of a bidirectional gRPC stream. */
export interface Stream {
  /**
   * Sends a message. The caller must not modify `bytes` afterward.
   * @param done Called when the stream can accept the next message, for backpressure. Not called if the stream ends.
   */
  send(bytes: Uint8Array, done?: () => void): void;
  /** Half-closes the stream: the client sends no more messages, but still receives. Not every transport supports it. */
  finish?(): void;
  /** Stops delivering messages until `resume` is called. A few buffered messages may still arrive. */
  pause(): void;
  /** Continues delivering messages after `pause`. */
  resume(): void;
  /** Cancels the stream. Idempotent. Implementations half-close first, because a bare reset counts as a disconnect. */
  cancel(): void;
}

/** A connection to one member. It connects on first use, and reconnects after a failure. */
export interface Connection {
  /** Bytes received since the last reconnect, including partial messages. Undefined if the transport has no count. */
  readonly bytesReceived?: number;
  /** True while the connection waits for DNS. The client then opens no further connection to its address. */
  readonly isResolving?: boolean;
  /**
   * The progress of the connection. `handshaking` means that the TCP connection is open: the client then waits for the
   * transport's own timeout, and dials less often. A `closed` connection has failed, and a call would dial again.
   * Default: `connecting` until a member has responded.
   */
  readonly phase?: 'resolving' | 'connecting' | 'handshaking' | 'established' | 'closed' | undefined;
  /**
   * Starts a unary call to `method`, such as `/etcdserverpb.KV/Range`.
   * @returns An idempotent function that cancels the call. `done` then receives `CANCELLED`.
   */
  unary(method: string, request: Uint8Array, options: UnaryOptions, done: UnaryDone): () => void;
  /** Opens a bidirectional stream to `method`, such as `/etcdserverpb.Watch/Watch`. */
  stream(method: string, metadata: Metadata, handler: StreamHandler): Stream;
  /** Closes the connection and ends all its calls and streams. Idempotent. */
  close(): void;
}

/** Creates connections to members. Implement it to replace gRPC, for example in tests. */
export interface Transport {
  /** True if the transport can reach only one cluster, as in a simulation. The client then does not probe endpoints. */
  readonly isSingleCluster?: boolean;
  /** @internal True if no load balancer can hold a connection, so that a deadline needs no fresh one. */
  readonly isDirect?: boolean;
  /** @internal True in a test cluster, where a further request would change the runs of recorded seeds. */
  readonly isSimulated?: boolean;
  /**
   * Returns a new connection to `address` (`host:port`) without doing I/O. Connections do not block each other. With
   * `expectsHeartbeats`, the client detects a dead member itself, so the transport's own checks can be lenient.
   */
  connect(address: string, options?: { readonly expectsHeartbeats?: boolean }): Connection;
}
