/** Sends an RPC to one member, with or without a token, and records its verdict. */
import { WatchDefinition, WatchResponse } from '../../../proto/gen/etcd/watch.ts';
import type { Connection, Metadata } from '../../../client/transport/transport.ts';
import { ServerFrame, SessionDefinition } from '../../../proto/gen/quorate/v1/session.ts';
import { type AuthResult, resultOf, resultOfFailure, resultOfReason } from './auth-result.ts';
import { pathOf } from './call-rules.ts';

const WATCH = pathOf(WatchDefinition, WatchDefinition.methods.watch);
export const SESSION = pathOf(SessionDefinition, SessionDefinition.methods.exchange);

export interface PendingCall {
  /** Undefined until the first response arrives. */
  result: AuthResult | undefined;
  /** Cancels the call. */
  cancel(): void;
}

export interface Call {
  readonly path: string;
  readonly isStream: boolean;
  readonly request: Uint8Array;
}

export const metadataOf = (token: string | undefined): Metadata => (token === undefined ? {} : { token });

export function call(
  connection: Connection,
  { path, isStream, request }: Call,
  token: string | undefined,
): PendingCall {
  const metadata = metadataOf(token);
  const pending: PendingCall = { result: undefined, cancel: () => undefined };
  const settle = (result: AuthResult): void => {
    pending.result ??= result;
  };
  if (!isStream) {
    pending.cancel = connection.unary(path, request, { timeoutMs: 10_000, metadata }, (status, message) =>
      settle({ ...resultOf(path, status), message }),
    );
    return pending;
  }
  const stream = connection.stream(path, metadata, {
    onMessage: (message) => settle(streamResult(path, message)),
    onEnd: (status) => settle(resultOf(path, status)),
  });
  pending.cancel = () => stream.cancel();
  stream.send(request);
  return pending;
}

function streamResult(path: string, message: Uint8Array): AuthResult {
  if (path === WATCH) return { ...resultOfReason(WatchResponse.decode(message).cancelReason), message };
  const frame = path === SESSION ? ServerFrame.decode(message).frame : undefined;
  if (frame?.$case === 'goodbye') return resultOfFailure(frame.value.failure);
  return { verdict: 'allowed', detail: 'a message', message };
}
