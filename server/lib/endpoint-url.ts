/** Parses and classifies the URLs that members listen on and advertise: scheme, host and port. */

export interface EndpointUrl {
  /** Canonical: lower-case host, explicit port, no trailing slash. */
  readonly url: string;
  /** Host name or IP address. An IPv6 address has no brackets. */
  readonly host: string;
  /** 0 means any free port. */
  readonly port: number;
}

export type Scheme = 'http' | 'https';

/** Parses `http(s)://host:port`. Throws an Error with the reason if `text` is invalid. */
export function parseEndpointUrl(text: string): EndpointUrl {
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
  return url.startsWith('https:');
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

export function isLoopback({ host }: EndpointUrl): boolean {
  return host === 'localhost' || host === '::1' || /^127\.\d+\.\d+\.\d+$/.test(host);
}

/** Returns whether the host means "all interfaces". A member can listen on it, but other machines cannot dial it. */
export function isWildcard({ host }: EndpointUrl): boolean {
  return host === '0.0.0.0' || host === '::';
}

/**
 * Returns the IPv6 address to bind for a bound `0.0.0.0` URL, which in etcd accepts both IP versions. It is a second
 * socket, because one socket for both would report IPv4 clients as `::ffff:a.b.c.d` to limits, logs and peers. Bind it
 * last and tolerate a failure: the machine may lack IPv6, or another URL may use the port on an IPv6 address.
 */
export function ipv6AddressOf({ host, port }: EndpointUrl): ListenAddress | undefined {
  return host === '0.0.0.0' ? { host: '::', port, ipv6Only: true } : undefined;
}

export interface ListenAddress {
  readonly host: string;
  readonly port: number;
  readonly ipv6Only?: boolean;
}
