/** Sends an RPC to one member, with or without a token, and records its verdict. */
import { WatchDefinition, WatchResponse } from '@quorate/proto/etcd/watch.js';
import type { Connection, Metadata } from '../../client/transport/transport.js';
import { ServerFrame, SessionDefinition } from '@quorate/proto/quorate/v1/session.js';
import { type Answer, answerOf, answerOfFailure, answerOfReason } from './answer.js';
import { pathOf } from './call-rules.js';

const WATCH = pathOf(WatchDefinition, WatchDefinition.methods.watch);
export const SESSION = pathOf(SessionDefinition, SessionDefinition.methods.exchange);

export interface Asking {
  /** Undefined until the first response arrives. */
  answer: Answer | undefined;
  /** Cancels the call. */
  giveUp(): void;
}

export interface Call {
  readonly path: string;
  readonly isStream: boolean;
  readonly request: Uint8Array;
}

export const metadataOf = (token: string | undefined): Metadata => (token === undefined ? {} : { token });

export function call(connection: Connection, { path, isStream, request }: Call, token: string | undefined): Asking {
  const metadata = metadataOf(token);
  const asking: Asking = { answer: undefined, giveUp: () => undefined };
  const hear = (answer: Answer): void => {
    asking.answer ??= answer;
  };
  if (!isStream) {
    asking.giveUp = connection.unary(path, request, { timeoutMs: 10_000, metadata }, (status, message) =>
      hear({ ...answerOf(path, status), message }),
    );
    return asking;
  }
  const stream = connection.stream(path, metadata, {
    onMessage: (message) => hear(streamAnswer(path, message)),
    onEnd: (status) => hear(answerOf(path, status)),
  });
  asking.giveUp = () => stream.cancel();
  stream.send(request);
  return asking;
}

function streamAnswer(path: string, message: Uint8Array): Answer {
  if (path === WATCH) return { ...answerOfReason(WatchResponse.decode(message).cancelReason), message };
  const frame = path === SESSION ? ServerFrame.decode(message).frame : undefined;
  if (frame?.$case === 'goodbye') return answerOfFailure(frame.value.failure);
  return { verdict: 'allowed', said: 'a message', message };
}
