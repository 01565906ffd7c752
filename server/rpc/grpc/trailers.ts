/** What gRPC says around its messages: the headers before them, and the status behind them. */
import type { OutgoingHttpHeaders } from 'node:http2';
import { Metadata, status } from '@grpc/grpc-js';
import { encodeHeaders } from '../http2/hpack-encoder.js';
import type { Refusal } from '../call/in-process.js';

const HEADERS = { ':status': 200, 'content-type': 'application/grpc+proto' };

/** Of a refusal that says nothing more. */
export const noMetadata = new Metadata();

export const answerHeaders = encodeHeaders(HEADERS);
export const okTrailers = encodeHeaders({ 'grpc-status': status.OK });

export function trailersOf(refusal: Refusal): Buffer {
  return refusal === undefined ? okTrailers : encodeHeaders(statusOf(refusal));
}

/** Where there is no message. */
export function refusalHeaders(refusal: NonNullable<Refusal>): Buffer {
  return encodeHeaders({ ...HEADERS, ...statusOf(refusal) });
}

function statusOf({ code, details, metadata }: NonNullable<Refusal>): OutgoingHttpHeaders {
  return { 'grpc-status': code, 'grpc-message': encodeURI(details), ...metadata.toHttp2Headers() };
}
