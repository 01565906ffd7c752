/**
 * Detects that the client of a grpc-js stream has disconnected. grpc-js reports every end of a call as 'cancelled', so
 * this reads private fields of grpc-js and Node.js. test/server/rpc/lease/disconnect.slow.test.ts covers that access.
 */
import { constants, type ServerHttp2Stream } from 'node:http2';
import { isClosedByRemote } from '../call/remote-close.ts';

interface PrivateCall {
  readonly call: { readonly stream: ServerHttp2Stream & { readonly _readableState: { readonly ended: boolean } } };
}

/** Returns the `MessageStream.isDisconnected` of a streaming call that has just started. */
export function watchDisconnect(call: object): () => boolean {
  const { stream } = (call as PrivateCall).call;
  const { session } = stream;
  let isDisconnected = false;
  stream.once('aborted', () => {
    // The 'end' event comes too late for a half-close that arrives together with the reset, as after a process pause.
    if (session === undefined || stream._readableState.ended) return;
    const isConnected = !session.destroyed && session.socket.writable;
    // The member itself resets a stream only with ENHANCE_YOUR_CALM.
    const isReset = isConnected && stream.rstCode !== constants.NGHTTP2_ENHANCE_YOUR_CALM;
    isDisconnected = isReset || isClosedByRemote(session.socket);
  });
  return () => isDisconnected;
}
