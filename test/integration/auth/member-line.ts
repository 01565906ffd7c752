/** Sends an RPC to one member, with or without a token, and records its verdict. */
import { WatchDefinition, WatchResponse } from '@quorate/proto/etcd/watch.js';
import type { Connection, Metadata } from '../../../client/transport/transport.js';
import { ServerFrame, SessionDefinition } from '@quorate/proto/quorate/v1/session.js';
import { type Answer, answerOf, answerOfFailure, answerOfReason } from './answer.js';
import { pathOf } from './call-rules.js';

const WATCH = pathOf(WatchDefinition, WatchDefinition.methods.watch);
export const SESSION = pathOf(SessionDefinition, SessionDefinition.methods.exchange);

export interface PendingCall {
  /** Undefined until the first response arrives. */
  answer: Answer | undefined;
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
  const pending: PendingCall = { answer: undefined, cancel: () => undefined };
  const hear = (answer: Answer): void => {
    pending.answer ??= answer;
  };
  if (!isStream) {
    pending.cancel = connection.unary(path, request, { timeoutMs: 10_000, metadata }, (status, message) =>
      hear({ ...answerOf(path, status), message }),
    );
    return pending;
  }
  const stream = connection.stream(path, metadata, {
    onMessage: (message) => hear(streamAnswer(path, message)),
    onEnd: (status) => hear(answerOf(path, status)),
  });
  pending.cancel = () => stream.cancel();
  stream.send(request);
  return pending;
}

function streamAnswer(path: string, message: Uint8Array): Answer {
  if (path === WATCH) return { ...answerOfReason(WatchResponse.decode(message).cancelReason), message };
  const frame = path === SESSION ? ServerFrame.decode(message).frame : undefined;
  if (frame?.$case === 'goodbye') return answerOfFailure(frame.value.failure);
  return { verdict: 'allowed', said: 'a message', message };
}
