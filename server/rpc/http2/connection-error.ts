import { constants } from 'node:http2';

/** An error that closes the HTTP/2 connection: the remote end violated the protocol or exceeded a limit. */
export class ConnectionError extends Error {
  override readonly name = 'ConnectionError';
  /** The HTTP/2 error code, one of `constants.NGHTTP2_*`. */
  readonly code: number;

  constructor(code: number, message: string) {
    super(message);
    this.code = code;
  }
}

export function protocolError(message: string): ConnectionError {
  return new ConnectionError(constants.NGHTTP2_PROTOCOL_ERROR, message);
}

export function windowOverflowError(): ConnectionError {
  return new ConnectionError(constants.NGHTTP2_FLOW_CONTROL_ERROR, 'a flow-control window exceeds 2^31-1 bytes');
}
