/**
 * Records or replaces what is written to `reply.raw`. No Fastify hook sees every response in its final form: hijacked
 * replies, trailers and the last error handler all bypass `onSend`.
 */
import type { ServerResponse } from 'node:http';
import type { FastifyReply } from 'fastify';
import { BODY_BYTES_MAX, type HeaderValues, type RawResponse, toPayload } from './stored-response.ts';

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
 * Collects what is written to `raw`. The returned function takes the arguments of `end`, and returns the response.
 * A body that is too large to store is truncated, and reported to `onOverflow`.
 */
function capture(raw: ServerResponse, onOverflow?: () => void): (args: readonly unknown[]) => RawResponse {
  const chunks: Buffer[] = [];
  let bytes = 0;
  let head: Pick<RawResponse, 'status' | 'headers'> | undefined;
  let trailers: HeaderValues | undefined;
  const readHead = ([status = raw.statusCode, second, third]: readonly unknown[]): NonNullable<typeof head> => ({
    status: Number(status),
    headers: { ...normalizeHeaders(raw.getHeaders()), ...normalizeHeaders(third ?? second) },
  });
  const collect = ([chunk, second]: readonly unknown[]): void => {
    if (typeof chunk !== 'string' && !(chunk instanceof Uint8Array)) return;
    const encoding = typeof second === 'string' && Buffer.isEncoding(second) ? second : 'utf8';
    bytes += Buffer.byteLength(chunk, encoding);
    if (bytes > BODY_BYTES_MAX) onOverflow?.();
    else chunks.push(typeof chunk === 'string' ? Buffer.from(chunk, encoding) : Buffer.from(chunk));
  };
  const writeHead = raw.writeHead.bind(raw) as (...args: unknown[]) => ServerResponse;
  raw.writeHead = (...args: unknown[]): ServerResponse => {
    // Middleware inside `writeHead` adds headers for its own output, such as Content-Encoding, and repeats that in a replay.
    const first = head ?? readHead(args);
    const result = writeHead(...args);
    head = first;
    return result;
  };
  observe(raw, 'addTrailers', (args) => (trailers = normalizeHeaders(args[0])));
  observe(raw, 'write', collect);
  return (args) => {
    collect(args);
    return { ...(head ?? readHead([])), body: Buffer.concat(chunks), trailers };
  };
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
    const finish = capture(raw, () => resolve(undefined));
    const end = raw.end.bind(raw) as (...args: unknown[]) => ServerResponse;
    let held: Promise<unknown> | undefined;
    raw.end = (...args: unknown[]): ServerResponse => {
      resolve(finish(args));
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

/** Discards the next response of `reply`, and sends the result of `replace` instead. */
export function replaceResponse(reply: FastifyReply, replace: (discarded: RawResponse) => RawResponse): void {
  const { raw } = reply;
  const methods = { writeHead: raw.writeHead.bind(raw), write: raw.write.bind(raw), end: raw.end.bind(raw) };
  const rawNames = raw.getHeaderNames();
  const write = (...args: unknown[]): boolean => {
    const callback = args.at(-1);
    if (typeof callback === 'function') process.nextTick(callback);
    return true;
  };
  Object.assign(raw, { writeHead: () => raw, write });
  const finish = capture(raw);
  raw.end = (...args: unknown[]): ServerResponse => {
    Object.assign(raw, methods);
    const response = replace(finish(args));
    const { status, body, trailers } = response;
    const headers = { ...response.headers };
    if (status !== 204 && status !== 304) {
      if (trailers === undefined) headers['content-length'] = String(body.length);
      // HTTP/1.0 has no trailers, and Node.js throws if a response announces them.
      else if (reply.request.raw.httpVersion !== '1.0') headers['trailer'] = Object.keys(trailers).join(', ');
    }
    for (const name of Object.keys(reply.getHeaders())) void reply.removeHeader(name);
    // As in any response of Fastify, middleware finds its own headers on `raw`, and the others in the arguments.
    for (const name of rawNames) if (headers[name] !== undefined) raw.setHeader(name, headers[name]);
    const others = Object.fromEntries(Object.entries(headers).filter(([name]) => !rawNames.includes(name)));
    void reply.code(status).headers(others);
    raw.writeHead(status, others);
    if (trailers !== undefined) raw.addTrailers(trailers);
    return raw.end(toPayload(response));
  };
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
