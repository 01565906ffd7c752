import type { FastifyReply } from 'fastify';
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
  replaceResponse(reply, response);
  void reply.removeHeader('set-cookie').send(restore(reply, decompress(response)));
}

/** Sets the status and headers of `response` on `reply`, and returns its payload. */
function restore(reply: FastifyReply, response: RawResponse): string | Buffer | undefined {
  for (const name of RESULT_HEADERS) void reply.removeHeader(name);
  void reply.code(response.status).headers(response.headers);
  return toPayload(response);
}
