/** Parses and classifies the URLs that members listen on and advertise: scheme, host and port, or a socket path. */

export interface EndpointUrl {
  /** Canonical: lower-case host, explicit port, no trailing slash. */
  readonly url: string;
  /** Host name or IP address. An IPv6 address has no brackets. For a Unix socket, its TLS server name. */
  readonly host: string;
  /** 0 means any free port. A Unix socket has 0 too. */
  readonly port: number;
  /** The socket file of a `unix://` or `unixs://` URL. */
  readonly path?: string;
}

export type Scheme = 'http' | 'https';

/** The size of `sun_path` without its terminator. Node.js would truncate a longer path. */
const SOCKET_PATH_BYTES_MAX = process.platform === 'linux' ? 107 : 103;
const UNIX_URL = /^(unixs?):\/\/(.*)$/is;

/** Parses a URL for clients: `http(s)://host:port` or `unix(s)://path`. Throws an Error with the reason. */
export function parseClientUrl(text: string): EndpointUrl {
  const [, scheme, path = ''] = UNIX_URL.exec(text) ?? [];
  if (scheme === undefined) return parseEndpointUrl(text);
  if (/^$|\/$|\0/.test(path)) throw new Error(`"${text}" is not of the form unix:///path/to/socket`);
  if (path.startsWith('@')) throw new Error(`"${text}": abstract sockets are not supported, use a file path`);
  const bytes = Buffer.byteLength(path);
  if (bytes > SOCKET_PATH_BYTES_MAX)
    throw new Error(`"${text}": the socket path has ${bytes} bytes, and the limit is ${SOCKET_PATH_BYTES_MAX}`);
  // Clients verify the certificate against the file name, without a port.
  const [, name = 'localhost'] = /(?:^|\/)([\w.-]+)(?::\d+)?$/.exec(path) ?? [];
  return { url: `${scheme.toLowerCase()}://${path}`, host: name.toLowerCase(), port: 0, path };
}

/** Parses `http(s)://host:port`. Throws an Error with the reason if `text` is invalid. */
export function parseEndpointUrl(text: string): EndpointUrl {
  if (UNIX_URL.test(text))
    throw new Error(
      `"${text}": the scheme must be http or https, because Unix sockets are only for a member's clients`,
    );
  const match = /^([a-z][a-z0-9+.-]*):\/\/(\[[0-9a-f:.]+\]|[a-z0-9._-]+):(\d{1,5})\/?$/i.exec(text);
  if (match === null) throw new Error(`"${text}" is not of the form http://host:port or https://host:port`);
  const [, given = '', authority = '', digits = ''] = match;
  const scheme = given.toLowerCase();
  if (scheme !== 'http' && scheme !== 'https') throw new Error(`"${text}": the scheme must be http or https`);
  const port = Number(digits);
  if (port > 65_535) throw new Error(`"${text}": the port must be from 0 to 65535`);
  const host = authority.toLowerCase().replace(/^\[|\]$/g, '');
  if (host !== authority.toLowerCase() && !URL.canParse(`http://[${host}]`))
    throw new Error(`"${text}": ${authority} is not an IPv6 address`);
  return endpointUrl(host, port, scheme);
}

export function endpointUrl(host: string, port: number, scheme: Scheme = 'http'): EndpointUrl {
  return { url: `${scheme}://${addressOf({ host, port })}`, host, port };
}

export function isSecure({ url }: Pick<EndpointUrl, 'url'>): boolean {
  return url.startsWith('https:') || url.startsWith('unixs:');
}

export function schemeOf(endpoint: Pick<EndpointUrl, 'url'>): Scheme {
  return isSecure(endpoint) ? 'https' : 'http';
}

/** Returns "host:port", with brackets around an IPv6 address. */
export function addressOf({ host, port }: Pick<EndpointUrl, 'host' | 'port'>): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`;
}

/** Returns whether two lists of canonical URLs have a host and port in common, with any scheme. */
export function shareAddress(urls: readonly string[], others: readonly string[]): boolean {
  const withoutScheme = (url: string): string => url.replace(/^https?:/, '');
  return urls.some((url) => others.map(withoutScheme).includes(withoutScheme(url)));
}

/** Returns whether only this machine can connect to the URL. */
export function isLoopback({ host, path }: EndpointUrl): boolean {
  return path !== undefined || host === 'localhost' || host === '::1' || /^127\.\d+\.\d+\.\d+$/.test(host);
}

/** Returns whether the host means "all interfaces". A member can listen on it, but other machines cannot dial it. */
export function isWildcard({ host, path }: EndpointUrl): boolean {
  return path === undefined && (host === '0.0.0.0' || host === '::');
}

/** Returns whether the system chooses the port when the URL is bound. */
export function isAnyPort({ port, path }: EndpointUrl): boolean {
  return path === undefined && port === 0;
}

/**
 * Returns the IPv6 address to bind for a bound `0.0.0.0` URL, which in etcd accepts both IP versions. It is a second
 * socket, because one socket for both would report IPv4 clients as `::ffff:a.b.c.d` to limits, logs and peers. Bind it
 * last and tolerate a failure: the machine may lack IPv6, or another URL may use the port on an IPv6 address.
 */
export function ipv6AddressOf({ host, port, path }: EndpointUrl): ListenAddress | undefined {
  return path === undefined && host === '0.0.0.0' ? { host: '::', port, ipv6Only: true } : undefined;
}

export interface ListenAddress {
  readonly host: string;
  readonly port: number;
  readonly ipv6Only?: boolean;
}
