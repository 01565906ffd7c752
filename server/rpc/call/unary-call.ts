/** The transport-independent view of a unary call. Each transport implements it, and services use nothing else. */
import type { Credentials } from '../../member/auth/auth-member.ts';
import type { GrpcStatus } from './errors.ts';

/** The request metadata of a unary or streaming call. */
export interface CallInfo {
  /** The token, certificate and address that the client presented. They are not verified yet. */
  readonly credentials: Credentials;
  /** True if the client sent `hasleader: true`: the call must fail instead of waiting when there is no leader. */
  readonly requiresLeader: boolean;
}

export interface UnaryCall extends CallInfo {
  /** Can be a view of a larger buffer. For a call that can wait for long, it is replaced by a copy. */
  request: Buffer;
  /** The client's deadline in milliseconds on the monotonic clock, or undefined if it set none. */
  readonly deadline: number | undefined;
  /** For an unsorted Range: ends the result with the key that brings its values to this size. Default: no limit. */
  readonly valueBytesMax?: number | undefined;
  /** True once the client has canceled, disconnected, or been sent the whole response. */
  readonly isClosed: boolean;
  /** Runs `listener` once when the call closes. A listener added after that never runs. */
  onClosed(listener: () => void): void;
  /** Sends the response. A handler calls either `respond` or `fail`, once. Both do nothing on a closed call. */
  respond(message: Buffer): void;
  fail(status: GrpcStatus): void;
}

export type ServeUnary = (call: UnaryCall) => void;
