/** The gateway's error responses. They carry the text twice: clients of etcd read either `error` or `message`. */
import { type OutgoingHttpHeaders, STATUS_CODES } from 'node:http';
import { escapeJson } from '../../../common/control-characters.ts';
import { QuorateError } from '../../lib/quorate-error.ts';
import { localStatusOf } from '../../rpc/call/in-process.ts';
import { BadBody } from '../body.ts';
import { type Exchange, reply, replyAndDiscardRequest } from '../reply.ts';
import { JSON_TYPE } from '../routes.ts';
import { type Failure, statusCodes } from '../statuses.ts';
import { BadJson } from './json-request.ts';

/** Converts an error from reading or parsing a request to a failure. Rethrows any other error. */
export function toGatewayFailure(error: unknown): Failure {
  if (error instanceof QuorateError) return localStatusOf(error);
  if (error instanceof BadJson) return { name: 'INVALID_ARGUMENT', text: error.message };
  if (error instanceof BadBody)
    return { name: error.status === 413 ? 'RESOURCE_EXHAUSTED' : 'CANCELLED', text: error.message };
  throw error;
}

export function fail(exchange: Exchange, failure: Failure): void {
  const { code, http } = statusCodes[failure.name];
  const body = escapeJson(JSON.stringify({ error: failure.text, message: failure.text, code }));
  const answer = { status: http, type: JSON_TYPE, body };
  // If the request is incomplete, stop reading it: the rest is of no use.
  if (exchange.request.complete) reply(exchange, answer, trailers(failure));
  else replyAndDiscardRequest(exchange, answer, trailers(failure));
}

/** Ends a streaming response with an error object, whether or not messages have already been sent. */
export function failStream(exchange: Exchange, failure: Failure): void {
  const { response } = exchange;
  const body = `${streamFailure(failure)}\n`;
  if (response.headersSent) response.end(body);
  else reply(exchange, { status: statusCodes[failure.name].http, type: JSON_TYPE, body }, trailers(failure));
}

export function streamFailure({ name, text: message }: Failure): string {
  const { code, http } = statusCodes[name];
  const error = { grpc_code: code, code, http_code: http, http_status: STATUS_CODES[http] ?? '', message };
  return escapeJson(JSON.stringify({ error }));
}

/** Returns Quorate's error trailers as HTTP headers, with the gateway's `grpc-metadata-` prefix. */
function trailers({ quorateCode, quorateDetail }: Failure): OutgoingHttpHeaders {
  return {
    ...(quorateCode !== undefined && { 'grpc-metadata-quorate-code': quorateCode }),
    ...(quorateDetail !== undefined && { 'grpc-metadata-quorate-detail': encodeURIComponent(quorateDetail) }),
  };
}
