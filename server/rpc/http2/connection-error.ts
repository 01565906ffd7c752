import { constants } from 'node:http2';

/** The other end does not speak HTTP/2 as it should, or asks too much: nothing on the connection makes sense any more. */
export class ConnectionError extends Error {
  override readonly name = 'ConnectionError';

  constructor(
    /** Of HTTP/2: constants.NGHTTP2_... */
    readonly code: number,
    message: string,
  ) {
    super(message);
  }
}

export function protocolError(message: string): ConnectionError {
  return new ConnectionError(constants.NGHTTP2_PROTOCOL_ERROR, message);
}

export function frameSizeError({
  type,
  payload,
}: {
  readonly type: number;
  readonly payload: Buffer;
}): ConnectionError {
  const message = `invalid length ${payload.length} for a frame of type ${type}`;
  return new ConnectionError(constants.NGHTTP2_FRAME_SIZE_ERROR, message);
}

export function windowOverflowError(): ConnectionError {
  return new ConnectionError(constants.NGHTTP2_FLOW_CONTROL_ERROR, 'a flow-control window exceeds 2^31-1 bytes');
}
