/** Converts between a response and the JSON record that is stored under its idempotency key. */
import type { FastifyReply } from 'fastify';

export interface StoredResponse {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  /** In base64. Absent if the response had no body. */
  readonly body?: string;
}

/** The largest body that is stored. Every member keeps each stored body in memory until it expires. */
const BODY_BYTES_MAX = 65_536;
/** The headers that belong to the result. Others, such as `set-cookie`, belong to one exchange. */
const HEADERS = ['content-type', 'content-encoding', 'location'] as const;

/** Returns the status that Fastify will send. The status of a `Response` object is applied only after the hooks. */
export function responseStatus(reply: FastifyReply, payload: unknown): number {
  return payload instanceof Response ? payload.status : reply.statusCode;
}

/** Returns the record of a serialized response, or undefined if its body is a stream or too large. */
export function captureResponse(reply: FastifyReply, payload: unknown): StoredResponse | undefined {
  const present = HEADERS.filter((name) => reply.hasHeader(name));
  const headers = Object.fromEntries(present.map((name) => [name, String(reply.getHeader(name))]));
  const head = { status: reply.statusCode, headers };
  if (payload === undefined || payload === null) return head;
  if (typeof payload !== 'string' && !Buffer.isBuffer(payload)) return undefined;
  if (Buffer.byteLength(payload) > BODY_BYTES_MAX) return undefined;
  return { ...head, body: Buffer.from(payload).toString('base64') };
}

/** Sets the stored status and headers on `reply`, and returns the stored body. */
export function restore(reply: FastifyReply, { status, headers, body }: StoredResponse): Buffer | null {
  for (const name of HEADERS) void reply.removeHeader(name);
  void reply.code(status).headers({ ...headers, 'idempotent-replayed': 'true' });
  return body === undefined ? null : Buffer.from(body, 'base64');
}
