/** Parses endpoint lists such as `a:2379,b:2379`, `https://a:2379`, `[::1]:2379` and `unix:///run/quorate.sock`. */

/** A parsed address is `host:port` or `unix://path`. */
export const UNIX_PREFIX = 'unix://';

/** Creates the error to throw for malformed input. The SDK and `quoratectl` have different error classes. */
type ToError = (detail: string) => Error;

const DEFAULT_PORT = 2379;
const PORT_MAX = 65_535;
/** The size of `sun_path` on Linux, without its terminator. Node.js would truncate a longer path. */
const SOCKET_PATH_BYTES_MAX = 107;
const EXPECTED = "expected 'host:port', 'https://host:port' or a list of these";

/** A list of member endpoints, as returned by {@link parseEndpoints}. */
export interface Endpoints {
  /** The distinct `host:port` and `unix://path` addresses in their original order. Never empty. */
  readonly addresses: readonly string[];
  /** True for `https://` and `unixs://`, false for `http://`, and undefined if no endpoint has one of these. */
  readonly isSecure: boolean | undefined;
}

const HOST_AND_PORT = /^(?:(https?):\/\/)?(\[[0-9a-fA-F:.]+\]|[^:/[\]\s]+)(?::(\d+))?\/?$/i;
const UNIX_SOCKET = /^unix(s?):(?:\/\/)?([^\0@][^\0]*)(?<!\/)$/i;

/**
 * Parses an endpoint, a comma-separated list of endpoints, or an array of either. The default port is 2379.
 *
 * @throws The result of `toError` if the list is empty, is malformed, or mixes `http` and `https`.
 */
export function parseEndpoints(given: unknown, toError: ToError): Endpoints {
  const texts = (Array.isArray(given) ? given : [given]).flatMap((one: unknown) => {
    if (typeof one !== 'string') throw toError(`${shown(one)} is not an endpoint: ${EXPECTED}`);
    return one.split(',').map((text) => text.trim());
  });
  const parsed = texts.filter((text) => text !== '').map((text) => parseEndpoint(text, toError));
  if (parsed.length === 0) throw toError(`no endpoint given: ${EXPECTED}`);
  const schemes = new Set(parsed.map(({ isSecure }) => isSecure).filter((isSecure) => isSecure !== undefined));
  if (schemes.size > 1) throw toError('http and https endpoints are mixed: either all members use TLS or none does');
  return { addresses: [...new Set(parsed.map(({ address }) => address))], isSecure: [...schemes][0] };
}

/**
 * Returns the `host:port` of an advertised URL, or undefined if it is malformed or names a Unix socket. On the client's
 * machine, the path of that socket may belong to another member or another program.
 */
export function addressOf(text: string): string | undefined {
  const [, , host, port = DEFAULT_PORT] = HOST_AND_PORT.exec(text) ?? [];
  return host === undefined || !isPort(port) ? undefined : `${host.toLowerCase()}:${Number(port)}`;
}

/** Returns the address of an endpoint that the application gave, or undefined if it is malformed. */
export function parseGivenAddress(text: string, toError: ToError): string | undefined {
  return parseSocket(text, toError)?.address ?? addressOf(text);
}

interface Endpoint {
  readonly address: string;
  readonly isSecure: boolean | undefined;
}

/** As in etcdctl, `unixs` requires TLS and `unix` leaves it to the options. `unix:2379` is a host and a port. */
function parseSocket(text: string, toError: ToError): Endpoint | undefined {
  const [, secure, path] = UNIX_SOCKET.exec(text) ?? [];
  if (path === undefined || path.startsWith('//') || HOST_AND_PORT.test(text)) return undefined;
  const bytes = new TextEncoder().encode(path).length;
  if (bytes > SOCKET_PATH_BYTES_MAX)
    throw toError(`the socket path ${shown(path)} has ${bytes} bytes: the limit is ${SOCKET_PATH_BYTES_MAX}`);
  return { address: `${UNIX_PREFIX}${path}`, isSecure: secure === '' ? undefined : true };
}

function parseEndpoint(text: string, toError: ToError): Endpoint {
  const socket = parseSocket(text, toError);
  if (socket !== undefined) return socket;
  const [, scheme, , port = DEFAULT_PORT] = HOST_AND_PORT.exec(text) ?? [];
  if (!isPort(port)) throw toError(`port ${port} of ${shown(text)} is out of range: 1 to ${PORT_MAX}`);
  const address = addressOf(text);
  if (address === undefined) throw toError(`${shown(text)} is not an endpoint: ${EXPECTED}`);
  return { address, isSecure: scheme === undefined ? undefined : scheme.toLowerCase() === 'https' };
}

function isPort(port: string | number): boolean {
  return Number(port) >= 1 && Number(port) <= PORT_MAX;
}

function shown(value: unknown): string {
  if (typeof value === 'string') return JSON.stringify(value);
  return typeof value === 'object' && value !== null ? 'an object' : String(value);
}
