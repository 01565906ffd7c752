/**
 * Protects the client port from cross-site requests and DNS rebinding. A web page can make a browser send requests to a
 * port that only the browser's machine or network can reach. Such a request names the page's site in `Origin`, or,
 * after DNS rebinding, in `Host`. Other clients send no `Origin` and use an IP address or a known name of the member.
 */
import type { IncomingHttpHeaders, OutgoingHttpHeaders } from 'node:http';
import { isIP } from 'node:net';
import { type Answer, text } from './routes.ts';

export interface OriginCheckOptions {
  /** The origins whose pages may use this port, such as `https://example.com`. `*` allows every origin. */
  readonly origins: readonly string[];
  /** The host names that clients may use for this member, in addition to IP addresses. `*` allows every name. */
  readonly hosts: readonly string[];
}

/** The CORS response headers for an allowed origin. */
const CORS_HEADERS: OutgoingHttpHeaders = {
  'access-control-allow-methods': 'POST, GET, OPTIONS, PUT, DELETE',
  'access-control-allow-headers': 'accept, content-type, authorization, if-match, if-none-match, last-event-id',
  'access-control-expose-headers': 'etag, quorate-revision, quorate-warning',
};
/** Single-label names and reserved suffixes. Public DNS cannot resolve them, so DNS rebinding cannot use them. */
const PRIVATE_NAME = /^[^.]+$|\.(localhost|local|internal|svc)$/;

export class OriginCheck {
  readonly #origins: ReadonlySet<string>;
  readonly #hosts: ReadonlySet<string>;

  constructor({ origins, hosts }: OriginCheckOptions) {
    this.#origins = new Set(origins);
    this.#hosts = new Set(hosts.map((host) => host.toLowerCase()));
  }

  /** Returns a 403 response if the request comes from a page of a disallowed origin, or else undefined. */
  checkOrigin(headers: IncomingHttpHeaders): Answer | undefined {
    const { origin } = headers;
    if (origin === undefined || this.#isAllowed(origin) || isSameOrigin(origin, hostHeader(headers))) return undefined;
    return text(403, `pages of other sites may not use this member${advice('cors', origin)}\n`);
  }

  /** Returns a 421 response if the Host header is not a known name, or else undefined. */
  checkHost(headers: IncomingHttpHeaders): Answer | undefined {
    const host = hostHeader(headers);
    const name = nameIn(host);
    if (name === '' || isIP(name) !== 0 || PRIVATE_NAME.test(name)) return undefined;
    if (this.#hosts.has('*') || this.#hosts.has(name)) return undefined;
    return text(421, `the Host header is not a known name of this member${advice('host-whitelist', name)}\n`);
  }

  /** Returns the CORS headers for a response. They are empty unless the request's origin is allowed. */
  corsHeaders({ origin }: IncomingHttpHeaders): OutgoingHttpHeaders {
    if (this.#origins.has('*')) return { ...CORS_HEADERS, 'access-control-allow-origin': '*' };
    if (origin === undefined || !this.#isAllowed(origin)) return {};
    return { ...CORS_HEADERS, 'access-control-allow-origin': origin, vary: 'origin' };
  }

  #isAllowed(origin: string): boolean {
    return this.#origins.has('*') || this.#origins.has(origin.toLowerCase());
  }
}

/** Returns a hint at the flag that allows `value`. It includes the value only if that is safe in a log and a shell. */
function advice(option: string, value: string): string {
  return /^(https?:\/\/)?[\w.-]{1,253}(:\d{1,5})?$/.test(value)
    ? `: --${option}=${value} allows it`
    : `: see --${option}`;
}

function hostHeader(headers: IncomingHttpHeaders): string {
  return (headers[':authority'] as string | undefined) ?? headers.host ?? '';
}

/** Returns the lowercase name in a Host header, without the port, a trailing dot, or IPv6 brackets. */
function nameIn(host: string): string {
  return host
    .toLowerCase()
    .replace(/:\d*$/, '')
    .replace(/^\[|\]$/g, '')
    .replace(/\.$/, '');
}

/** Returns true for a same-origin request. The scheme is ignored because a proxy may terminate TLS. */
function isSameOrigin(origin: string, host: string): boolean {
  return /^https?:\/\/(.+)$/.exec(origin)?.[1]?.toLowerCase() === host.toLowerCase();
}
