/** Converts between a response and the JSON record that is stored under its idempotency key. */
import { isUtf8 } from 'node:buffer';
import { MIMEType } from 'node:util';
import zlib from 'node:zlib';
import { isCredential, RESULT_HEADERS, TRANSPORT_HEADER } from './header-kinds.ts';

export type HeaderValues = Readonly<Record<string, number | string | string[] | undefined>>;

/** A response after all hooks, and before the middleware that wrapped `reply.raw` ahead of the handler. */
export interface RawResponse {
  readonly status: number;
  readonly headers: HeaderValues;
  readonly body: Buffer;
  readonly trailers?: HeaderValues | undefined;
}

export interface StoredResponse {
  readonly status: number;
  readonly headers: HeaderValues;
  /** In base64. Absent if the response had no body. */
  readonly body?: string;
  /** Stored records can lack this field. They have the body from before the route's `onSend` hooks. */
  readonly final?: {
    /** The headers that were set before the handler ran, but were not sent. */
    readonly removed: readonly string[];
    /** The stored headers that the handler did not set. Stored records can lack this field. */
    readonly fromHooks?: readonly string[];
    /** The `Accept-Encoding` header of the first request. */
    readonly accepted: string;
    readonly trailers?: HeaderValues | undefined;
  };
}

/** The parts of a response that depend on the request, and not on the handler. */
export interface ResponseContext {
  /** The response headers from before the handler, such as a request ID. Each replay gets new ones. */
  readonly before: HeaderValues;
  /** The request's `Accept-Encoding` header. */
  readonly accepted: string;
  readonly replayCookies: boolean;
}

/** The largest body that is stored. Every member keeps each stored body in memory until it expires. */
export const BODY_BYTES_MAX = 65_536;
/** The longest JSON text of the stored headers and trailers. */
const HEADERS_LENGTH_MAX = 65_536;
/** Bounds the time for which decompressing a stored body blocks the event loop. */
const DECODED_BYTES_MAX = 4 * 1_024 * 1_024;
const DECODERS = new Map<unknown, (body: Buffer, limit: { maxOutputLength: number }) => Buffer>([
  ['gzip', zlib.gunzipSync],
  ['deflate', zlib.inflateSync],
  ['br', zlib.brotliDecompressSync],
  ['zstd', zlib.zstdDecompressSync],
]);

/** Returns the record of a response, or undefined if its headers are too large. `handled` has the headers before the hooks. */
export function toRecord(
  sent: RawResponse,
  handled: HeaderValues,
  context: ResponseContext,
): StoredResponse | undefined {
  const { before, accepted, replayCookies } = context;
  const { status, body } = sent;
  const storable = (fields: HeaderValues = {}): [string, HeaderValues[string]][] =>
    Object.entries(fields).filter(([name, value]) => replayCookies || !isCredential(name, value));
  const keptTrailers = storable(sent.trailers);
  const trailers = keptTrailers.length > 0 ? Object.fromEntries(keptTrailers) : undefined;
  const kept = storable(sent.headers).filter(([name, value]) => {
    if (TRANSPORT_HEADER.test(name)) return false;
    return RESULT_HEADERS.includes(name) || String(value) !== String(before[name]);
  });
  const headers = Object.fromEntries(
    kept.map(([name, value]) => [name, Array.isArray(value) ? value.map(String) : String(value)]),
  );
  if (JSON.stringify([headers, trailers]).length > HEADERS_LENGTH_MAX) return undefined;
  const removed = Object.keys(before).filter((name) => sent.headers[name] === undefined);
  const fromHooks = Object.keys(headers).filter(
    (name) => !RESULT_HEADERS.includes(name) && String(handled[name]) === String(before[name]),
  );
  const final = { removed, fromHooks, accepted, trailers };
  return { status, headers, ...(body.length > 0 && { body: body.toString('base64') }), final };
}

/** Returns the response to a repeated request. It is decompressed if that request accepts other encodings. */
export function fromRecord(stored: StoredResponse, { before, accepted }: ResponseContext): RawResponse {
  const { status, final } = stored;
  const fresh = Object.entries(before).filter(([name]) => final !== undefined && !final.removed.includes(name));
  const headers = { ...Object.fromEntries(fresh), ...stored.headers, 'idempotent-replayed': 'true' };
  const response = { status, headers, body: Buffer.from(stored.body ?? '', 'base64'), trailers: final?.trailers };
  return final === undefined || final.accepted === accepted ? response : decompress(response);
}

/** Removes the content encoding. A response that cannot be decompressed is returned unchanged. */
export function decompress(response: RawResponse): RawResponse {
  const { 'content-encoding': encoding, ...headers } = response.headers;
  const decode = DECODERS.get(encoding);
  if (decode === undefined) return response;
  try {
    return { ...response, headers, body: decode(response.body, { maxOutputLength: DECODED_BYTES_MAX }) };
  } catch {
    return response;
  }
}

/** Returns the body for `onSend` hooks and middleware, which expect JSON and other text as a string. */
export function toPayload({ headers, body }: RawResponse): string | Buffer | undefined {
  const type = headers['content-type'];
  if (body.length === 0 && type === undefined) return undefined;
  return isUtf8(body) && !isBinary(String(type)) ? body.toString() : body;
}

function isBinary(contentType: string): boolean {
  try {
    const { type, essence } = new MIMEType(contentType);
    if (type === 'image') return essence !== 'image/svg+xml';
    return type === 'audio' || type === 'video' || essence === 'application/octet-stream';
  } catch {
    // The type is absent or malformed.
    return false;
  }
}
