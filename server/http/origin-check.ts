/**
 * Keeps the pages of other sites out. A browser sends what any page tells it to, also to a port that only its own machine or network
 * can reach. It names the site of the page in `Origin`; and a site that lets its own name lead here is told by `Host`. Programs send no
 * `Origin`, and know their member by its address or by a name that it has.
 */
import type { IncomingHttpHeaders, OutgoingHttpHeaders } from 'node:http';
import { isIP } from 'node:net';
import { type Answer, text } from './routes.js';

export interface ForeignPagesOptions {
  /** Sites whose pages may use this port, such as https://example.com. `*`: those of all sites. */
  readonly origins: readonly string[];
  /** Names by which this member is known, besides its addresses. `*`: any. */
  readonly hosts: readonly string[];
}

/** What requests from pages may use, and their answers show. */
const SHARED: OutgoingHttpHeaders = {
  'access-control-allow-methods': 'POST, GET, OPTIONS, PUT, DELETE',
  'access-control-allow-headers': 'accept, content-type, authorization, if-match, if-none-match, last-event-id',
  'access-control-expose-headers': 'etag, quorate-revision',
};
/** Names that no registrar sells: whoever is reached by one is in this machine, network or cluster. */
const PRIVATE_NAME = /^[^.]+$|\.(localhost|local|internal|svc)$/;

export class ForeignPages {
  readonly #origins: ReadonlySet<string>;
  readonly #hosts: ReadonlySet<string>;

  constructor({ origins, hosts }: ForeignPagesOptions) {
    this.#origins = new Set(origins);
    this.#hosts = new Set(hosts.map((host) => host.toLowerCase()));
  }

  /** Undefined: it may go on. */
  refusalOfOrigin(headers: IncomingHttpHeaders): Answer | undefined {
    const { origin } = headers;
    if (origin === undefined || this.#isShared(origin) || isOwn(origin, hostOf(headers))) return undefined;
    return text(403, `pages of other sites may not use this member${advice('cors', origin)}\n`);
  }

  /** Only where TLS does not prove the name already. */
  refusalOfHost(headers: IncomingHttpHeaders): Answer | undefined {
    const host = hostOf(headers);
    const name = nameIn(host);
    if (name === '' || isIP(name) !== 0 || PRIVATE_NAME.test(name)) return undefined;
    if (this.#hosts.has('*') || this.#hosts.has(name)) return undefined;
    return text(421, `the host is no name that this member knows as its own${advice('host-whitelist', name)}\n`);
  }

  /** For the answer to a page that may use this port. */
  sharing({ origin }: IncomingHttpHeaders): OutgoingHttpHeaders {
    if (this.#origins.has('*')) return { ...SHARED, 'access-control-allow-origin': '*' };
    if (origin === undefined || !this.#isShared(origin)) return {};
    return { ...SHARED, 'access-control-allow-origin': origin, vary: 'origin' };
  }

  #isShared(origin: string): boolean {
    return this.#origins.has('*') || this.#origins.has(origin.toLowerCase());
  }
}

/** Only what is harmless in a log and in a shell is said again. */
function advice(option: string, value: string): string {
  return /^(https?:\/\/)?[\w.-]{1,253}(:\d{1,5})?$/.test(value)
    ? `: --${option}=${value} changes that`
    : `: see --${option}`;
}

function hostOf(headers: IncomingHttpHeaders): string {
  return (headers[':authority'] as string | undefined) ?? headers.host ?? '';
}

/** Without the port, and without the brackets of an IPv6 address. */
function nameIn(host: string): string {
  return host
    .toLowerCase()
    .replace(/:\d*$/, '')
    .replace(/^\[|\]$/g, '')
    .replace(/\.$/, '');
}

/** A page that this port has served itself. The scheme may be that of a proxy in front. */
function isOwn(origin: string, host: string): boolean {
  return /^https?:\/\/(.+)$/.exec(origin)?.[1]?.toLowerCase() === host.toLowerCase();
}
