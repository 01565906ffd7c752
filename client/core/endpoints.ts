/** Parses endpoint lists such as `a:2379,b:2379`, `https://a:2379` and `[::1]:2379`. */
import { invalidArgument } from './quorate-error.js';

const DEFAULT_PORT = 2379;
const PORT_MAX = 65_535;
const EXPECTED = "expected 'host:port', 'https://host:port' or a list of these";

/** A list of member endpoints, as returned by {@link parseEndpoints}. */
export interface Endpoints {
  /** The distinct `host:port` addresses in their original order. Never empty. */
  readonly addresses: readonly string[];
  /** True for `https://`, false for `http://`, and undefined if no endpoint has a scheme. */
  readonly isSecure: boolean | undefined;
}

const HOST_AND_PORT = /^(?:(https?):\/\/)?(\[[0-9a-fA-F:.]+\]|[^:/[\]\s]+)(?::(\d+))?\/?$/i;

/**
 * Parses an endpoint, a comma-separated list of endpoints, or an array of either. The default port is 2379.
 *
 * @throws {@link QuorateError} `INVALID_ARGUMENT` if the list is empty, is malformed, or mixes `http` and `https`.
 * @example
 * ```ts
 * parseEndpoints('https://a,https://b:2479'); // { addresses: ['a:2379', 'b:2479'], isSecure: true }
 * ```
 */
export function parseEndpoints(given: unknown): Endpoints {
  const texts = (Array.isArray(given) ? given : [given]).flatMap((one: unknown) => {
    if (typeof one !== 'string') throw invalidArgument(`${shown(one)} is not an endpoint: ${EXPECTED}`);
    return one.split(',').map((text) => text.trim());
  });
  const parsed = texts.filter((text) => text !== '').map(parseEndpoint);
  if (parsed.length === 0) throw invalidArgument(`no endpoint given: ${EXPECTED}`);
  const schemes = new Set(parsed.map(({ isSecure }) => isSecure).filter((isSecure) => isSecure !== undefined));
  if (schemes.size > 1)
    throw invalidArgument('http and https endpoints are mixed: either all members use TLS or none does');
  return { addresses: [...new Set(parsed.map(({ address }) => address))], isSecure: [...schemes][0] };
}

/** Returns the `host:port` of an endpoint, or undefined if it is malformed, as a URL from a server may be. */
export function addressOf(text: string): string | undefined {
  const [, , host, port = DEFAULT_PORT] = HOST_AND_PORT.exec(text) ?? [];
  return host === undefined || !isPort(port) ? undefined : `${host.toLowerCase()}:${Number(port)}`;
}

function parseEndpoint(text: string): { readonly address: string; readonly isSecure: boolean | undefined } {
  const [, scheme, , port = DEFAULT_PORT] = HOST_AND_PORT.exec(text) ?? [];
  if (!isPort(port)) throw invalidArgument(`port ${port} of ${shown(text)} is out of range: 1 to ${PORT_MAX}`);
  const address = addressOf(text);
  if (address === undefined) throw invalidArgument(`${shown(text)} is not an endpoint: ${EXPECTED}`);
  return { address, isSecure: scheme === undefined ? undefined : scheme.toLowerCase() === 'https' };
}

function isPort(port: string | number): boolean {
  return Number(port) >= 1 && Number(port) <= PORT_MAX;
}

function shown(value: unknown): string {
  if (typeof value === 'string') return JSON.stringify(value);
  return typeof value === 'object' && value !== null ? 'an object' : String(value);
}
