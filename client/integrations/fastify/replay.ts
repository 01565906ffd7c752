import type { FastifyReply } from 'fastify';
import { HttpError } from '../http-error.js';
import { beforeRouteHooks } from './payload-hooks.js';
import { replaceResponse } from './raw-response.js';
import {
  decompress,
  fromRecord,
  type RawResponse,
  type ResponseContext,
  RESULT_HEADERS,
  type StoredResponse,
  toPayload,
} from './stored-response.js';

/**
 * Sends a stored response. The `onSend` hooks run, because plugins use them to release what an earlier hook acquired,
 * such as a database connection. Their output is discarded, except that a record of 0.2.0 still needs the route's hooks.
 */
export function replay(reply: FastifyReply, stored: StoredResponse, context: ResponseContext): void {
  const response = fromRecord(stored, context);
  if (stored.final === undefined) {
    beforeRouteHooks.set(reply, (payload, send) =>
      send(restore(reply, response) ?? (payload === undefined ? undefined : null)),
    );
    void reply.send(restore(reply, response));
    return;
  }
  const encoding = response.headers['content-encoding'];
  if (
    typeof encoding === 'string' &&
    accepts(stored.final.accepted, encoding) &&
    !accepts(context.accepted, encoding)
  ) {
    const message = `the request was processed, but a replay of its response needs Accept-Encoding: ${encoding}`;
    throw new HttpError('QUORATE_IDEMPOTENCY_NO_REPLAY', message);
  }
  replaceResponse(reply, response);
  void reply.removeHeader('set-cookie').send(restore(reply, decompress(response)));
}

/** Returns whether an `Accept-Encoding` header allows `encoding`. */
function accepts(header: string, encoding: string): boolean {
  const entries = header.split(',').map((entry) => entry.toLowerCase().replaceAll(/\s/g, '').split(';q='));
  const match = entries.find(([name]) => name === encoding) ?? entries.find(([name]) => name === '*');
  return encoding === 'identity' || (match !== undefined && Number(match[1]) !== 0);
}

/** Sets the status and headers of `response` on `reply`, and returns its payload. */
function restore(reply: FastifyReply, response: RawResponse): string | Buffer | undefined {
  for (const name of RESULT_HEADERS) void reply.removeHeader(name);
  void reply.code(response.status).headers(response.headers);
  return toPayload(response);
}
