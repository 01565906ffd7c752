import type { FastifyReply } from 'fastify';
import { HttpError } from '../http-error.ts';
import { EXCHANGE_HEADER, isCredential, RESULT_HEADERS, TRANSPORT_HEADER } from './header-kinds.ts';
import { beforeRouteHooks } from './payload-hooks.ts';
import { replaceResponse } from './raw-response.ts';
import {
  decompress,
  fromRecord,
  type HeaderValues,
  type RawResponse,
  type ResponseContext,
  type StoredResponse,
  toPayload,
} from './stored-response.ts';

/** What a hook writes into a header if it reads state that only the handler sets. */
const MISSING_VALUE = /^$|\b(undefined|null|NaN)\b/;
/** Headers that must match the stored body and its encoding. */
const BODY_HEADERS: readonly string[] = [...RESULT_HEADERS, 'etag', 'vary'];

/**
 * Sends a stored response. The `onSend` hooks run, because plugins use them to release what an earlier hook acquired,
 * such as a database connection. Their body is discarded, except that a record without `final` still needs the route's hooks.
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
  const { fromHooks = [], removed } = stored.final;
  const decoded = decompress(response);
  // The hooks do not get their own earlier headers, which they might keep or append to.
  const given = Object.entries(decoded.headers).filter(([name]) => name === 'set-cookie' || !fromHooks.includes(name));
  replaceResponse(reply, (hooked) => {
    // If the hooks have changed the body once more, a header such as a signature describes the wrong body.
    const isSame = hooked.status === response.status && decompress(hooked).body.equals(decoded.body);
    const fresh = Object.entries(hooked.headers).filter(([name, value]) => {
      if (name === 'set-cookie') return true;
      if (TRANSPORT_HEADER.test(name) || BODY_HEADERS.includes(name) || removed.includes(name)) return false;
      if (String(value) === String(context.before[name]) || MISSING_VALUE.test(String(value))) return false;
      if (isCredential(name, value)) return true;
      return (isSame || EXCHANGE_HEADER.test(name)) && (fromHooks.includes(name) || !(name in stored.headers));
    });
    return { ...response, headers: withDistinctCookies({ ...response.headers, ...Object.fromEntries(fresh) }) };
  });
  void reply.removeHeader('set-cookie').send(restore(reply, { ...decoded, headers: Object.fromEntries(given) }));
}

function withDistinctCookies(headers: HeaderValues): HeaderValues {
  const cookies = headers['set-cookie'];
  return Array.isArray(cookies) ? { ...headers, 'set-cookie': [...new Set(cookies)] } : headers;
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
