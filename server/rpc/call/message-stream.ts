/** The transport-independent view of a streaming call: encoded messages in and out, with backpressure both ways. */
import { status } from '@grpc/grpc-js';
import { ownCopy } from '../../../common/own-copy.ts';
import type { MessageBundle } from '../framing/message-bundle.ts';
import type { GrpcStatus } from './errors.ts';
import type { CallInfo } from './unary-call.ts';

/** The server side of a streaming call. Each transport implements it. */
export interface MessageStream extends CallInfo {
  /** Queues one message or a batch. Returns false if the service should wait for `StreamReader.drained`. */
  write(message: Buffer | MessageBundle): boolean;
  /** Stops the delivery of request messages until `resume`. */
  pause(): void;
  /** Restarts the delivery of request messages. It may deliver buffered messages before it returns. */
  resume(): void;
  /** Sends `failure`, or OK, after the queued messages. Later requests, writes and calls of `end` are ignored. */
  end(failure?: GrpcStatus): void;
  /** Aborts the stream and discards its queued messages. Clients treat that like a lost connection. */
  reset?(): void;
  /** Returns a number that changes whenever the client reads a part of the queued messages. */
  readProgress?(): number;
  /** Returns how many bytes of an incomplete request message have arrived. Undefined if the transport does not expose that. */
  readonly partialBytes?: (() => number) | undefined;
  /**
   * Returns whether the client's side closed the connection or reset the stream, without a half-close before. Valid from
   * `StreamReader.closed` on. Undefined if the transport cannot detect that.
   */
  readonly isDisconnected?: (() => boolean) | undefined;
}

/** The callbacks through which a transport reports the events of one stream to a service. */
export interface StreamReader {
  message(bytes: Buffer): void;
  /** The client has sent its last message. It can still receive responses. */
  halfClosed(): void;
  /** The stream accepts writes again after `write` returned false. */
  drained(): void;
  /** Called once, as the last event. `failure` is set if the transport itself rejected a request message. */
  closed(failure?: GrpcStatus): void;
}

/** Starts serving one stream. The transport calls the returned reader only after this function has returned. */
export type ServeStream = (stream: MessageStream) => StreamReader;

const ignore = (): void => undefined;

/** A reader that ignores every event. Spread it to implement only some callbacks. */
export const IGNORING_READER: StreamReader = { message: ignore, halfClosed: ignore, drained: ignore, closed: ignore };

/** The status for a client that half-closes without sending a request. It matches that of grpc-js. */
const NO_REQUEST: GrpcStatus = { code: status.UNIMPLEMENTED, details: 'Received no request message' };

/** Adapts a server-streaming method: calls `serve` when the request arrives, and ignores any further messages. */
export function withRequest(
  serve: (stream: MessageStream, request: Buffer) => Pick<StreamReader, 'drained' | 'closed'>,
): ServeStream {
  return (stream) => {
    let reader: ReturnType<typeof serve> | undefined;
    let isClosed = false;
    return {
      message(request) {
        if (reader !== undefined) return;
        reader = serve(stream, ownCopy(request));
        // If the stream closed while the handler was starting, its reader did not exist yet and missed the event.
        if (isClosed) reader.closed();
      },
      halfClosed() {
        if (reader === undefined) stream.end(NO_REQUEST);
      },
      drained: () => reader?.drained(),
      closed() {
        isClosed = true;
        reader?.closed();
      },
    };
  };
}
