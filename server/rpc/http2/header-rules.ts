/** The rules that make a request malformed: RFC 9113, sections 8.1 to 8.5. */

/** Decoded fields by name. The values of a repeated field are joined. */
export type RequestHeaders = Readonly<Record<string, string | undefined>>;

const NAME = /^[!#$%&'*+\-.^_`|~0-9a-z]+$/;
const INVALID_VALUE = /[\0\r\n]|^[ \t]|[ \t]$/;
const CONNECTION_SPECIFIC = new Set(['connection', 'keep-alive', 'proxy-connection', 'transfer-encoding', 'upgrade']);
/** Every defined pseudo-header, and the regular fields whose value HTTP/2 restricts. */
const VALUE_SYNTAX = new Map([
  [':method', /^[!#$%&'*+\-.^_`|~0-9a-z]+$/i],
  [':scheme', /^[a-z][a-z0-9+.-]*$/i],
  // Reject only `user@host`: gRPC clients with custom resolvers send authorities that are empty or not host names.
  [':authority', /^[^@]*$/],
  [':path', /^(\/[!-~\x80-\xff]*|\*)$/],
  [':status', /^\d{3}$/],
  ['content-length', /^\d+$/],
  ['te', /^trailers$/i],
]);

/** Returns whether a header field's name and value are valid in HTTP/2, regardless of the other fields. */
export function isValidField(name: string, value: string): boolean {
  if (INVALID_VALUE.test(value)) return false;
  return VALUE_SYNTAX.get(name)?.test(value) ?? (NAME.test(name) && !CONNECTION_SPECIFIC.has(name));
}

/** Checks that a request has exactly the pseudo-headers that its method requires. */
export function hasRequestPseudoHeaders(headers: RequestHeaders): boolean {
  const { ':method': method, ':scheme': scheme, ':path': path } = headers;
  if (method === undefined || headers[':status'] !== undefined) return false;
  if (method === 'CONNECT') return scheme === undefined && path === undefined && headers[':authority'] !== undefined;
  return scheme !== undefined && path !== undefined && (path !== '*' || method === 'OPTIONS');
}

export function hasPseudoHeader(headers: RequestHeaders): boolean {
  return Object.keys(headers).some((name) => name.startsWith(':'));
}
