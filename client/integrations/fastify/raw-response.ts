/**
 * Records or replaces what is written to `reply.raw`. No Fastify hook sees every response in its final form: hijacked
 * replies, trailers and the last error handler all bypass `onSend`.
 */
import type { ServerResponse } from 'node:http';
import type { FastifyReply } from 'fastify';
import { BODY_BYTES_MAX, type HeaderValues, type RawResponse } from './stored-response.js';

/** Calls `listener` with the arguments of each successful call of a method. */
export function observe<Target extends object>(
  target: Target,
  name: keyof Target,
  listener: (args: readonly unknown[]) => void,
): void {
  const method = target[name] as (...args: unknown[]) => unknown;
  Reflect.set(target, name, (...args: unknown[]): unknown => {
    const result = method.apply(target, args);
    listener(args);
    return result;
  });
}

/**
 * Resolves with the response when it ends, or with undefined as soon as its body is too large to store. The end of the
 * response is delayed by the promise that `hold` returns, if any.
 */
export function recordResponse(
  raw: ServerResponse,
  hold: () => Promise<unknown> | undefined,
): Promise<RawResponse | undefined> {
  return new Promise((resolve) => {
    const chunks: Buffer[] = [];
    let bytes = 0;
    let head: Pick<RawResponse, 'status' | 'headers'> | undefined;
    let trailers: HeaderValues | undefined;
    const readHead = (headers?: unknown): NonNullable<typeof head> => ({
      status: raw.statusCode,
      headers: { ...raw.getHeaders(), ...normalizeHeaders(headers) },
    });
    const collect = ([chunk, second]: readonly unknown[]): void => {
      if (typeof chunk !== 'string' && !(chunk instanceof Uint8Array)) return;
      const encoding = typeof second === 'string' && Buffer.isEncoding(second) ? second : 'utf8';
      bytes += Buffer.byteLength(chunk, encoding);
      if (bytes > BODY_BYTES_MAX) resolve(undefined);
      else chunks.push(typeof chunk === 'string' ? Buffer.from(chunk, encoding) : Buffer.from(chunk));
    };
    observe(raw, 'writeHead', (args) => (head = readHead(args[2] ?? args[1])));
    observe(raw, 'addTrailers', (args) => (trailers = normalizeHeaders(args[0])));
    observe(raw, 'write', collect);
    const end = raw.end.bind(raw) as (...args: unknown[]) => ServerResponse;
    let held: Promise<unknown> | undefined;
    raw.end = (...args: unknown[]): ServerResponse => {
      collect(args);
      resolve({ ...(head ?? readHead()), body: Buffer.concat(chunks), trailers });
      held ??= hold();
      if (held === undefined) return end(...args);
      // This makes `reply.sent` true at once, so that Fastify rejects a second response as usual.
      Object.defineProperty(raw, 'writableEnded', { value: true, configurable: true });
      held
        .then(() => {
          Reflect.deleteProperty(raw, 'writableEnded');
          return end(...args);
        })
        .catch((error: unknown) => raw.destroy(error as Error));
      return raw;
    };
  });
}

/** Discards the next response of `reply` except for its cookies, and sends `response` instead. */
export function replaceResponse(reply: FastifyReply, response: RawResponse): void {
  const { raw } = reply;
  const methods = { writeHead: raw.writeHead.bind(raw), write: raw.write.bind(raw), end: raw.end.bind(raw) };
  const end = (): ServerResponse => {
    Object.assign(raw, methods);
    const { status, body, trailers } = response;
    const cookies = reply.getHeader('set-cookie');
    const headers = { ...response.headers, ...(cookies !== undefined && { 'set-cookie': distinct(cookies) }) };
    for (const name of Object.keys(reply.getHeaders())) void reply.removeHeader(name);
    for (const [name, value] of Object.entries(headers)) raw.setHeader(name, value);
    if (trailers !== undefined) raw.setHeader('trailer', Object.keys(trailers).join(', '));
    else if (status !== 204 && status !== 304) raw.setHeader('content-length', String(body.length));
    // HTTP/1.0 has no trailers, and Node.js throws if a response announces them.
    if (reply.request.raw.httpVersion === '1.0' || status === 204 || status === 304) raw.removeHeader('trailer');
    raw.writeHead(status);
    if (trailers !== undefined) raw.addTrailers(trailers);
    return raw.end(body);
  };
  Object.assign(raw, { writeHead: () => raw, write: () => true, end });
}

function distinct(cookies: number | string | string[]): number | string | string[] {
  return Array.isArray(cookies) ? [...new Set(cookies)] : cookies;
}

/** Copies headers from any form that Node.js accepts: an object, a list of pairs, or a flat list of names and values. */
export function normalizeHeaders(given: unknown): HeaderValues {
  if (typeof given !== 'object' || given === null) return {};
  const list: unknown[] = Array.isArray(given) ? given : Object.entries(given);
  const flat = Array.isArray(list[0]) ? list.flat() : list;
  const headers = new Map<string, string | string[]>();
  for (let index = 0; index < flat.length; index += 2) {
    const [name, value] = [String(flat[index]).toLowerCase(), flat[index + 1]];
    const isList = headers.has(name) || Array.isArray(value);
    headers.set(name, isList ? [headers.get(name) ?? [], value].flat().map(String) : String(value));
  }
  return Object.fromEntries(headers);
}
