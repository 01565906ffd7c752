/** The HPACK-encoded response headers and trailers of a gRPC call. */
import type { OutgoingHttpHeaders } from 'node:http2';
import { status } from '@grpc/grpc-js';
import { errorTrailers, type GrpcStatus } from '../call/errors.ts';
import { encodeHeaders } from '../http2/hpack-encoder.ts';

const HEADERS = { ':status': 200, 'content-type': 'application/grpc+proto' };

export const responseHeaders = encodeHeaders(HEADERS);
export const okTrailers = encodeHeaders({ 'grpc-status': status.OK });

export function trailersOf(failure: GrpcStatus | undefined): Buffer {
  return failure === undefined ? okTrailers : encodeHeaders(statusFields(failure));
}

/** Returns gRPC's "Trailers-Only" response: headers and status in one block, for a call that fails without a message. */
export function trailersOnly(failure: GrpcStatus): Buffer {
  return encodeHeaders({ ...HEADERS, ...statusFields(failure) });
}

function statusFields(failure: GrpcStatus): OutgoingHttpHeaders {
  return { 'grpc-status': failure.code, 'grpc-message': encodeURI(failure.details), ...errorTrailers(failure) };
}
