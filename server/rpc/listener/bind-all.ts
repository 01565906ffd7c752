/** Binds the listen URLs of a client, peer or metrics port. */
import { lookup } from 'node:dns/promises';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server } from 'node:net';
import { type EndpointUrl, endpointUrl, ipv6AddressOf, type ListenAddress, schemeOf } from '../../lib/endpoint-url.ts';
import { type Logger, silentLogger } from '../../lib/logger.ts';
import { messageOf } from '../../lib/quorate-error.ts';
import { listenOnSocket, removeStaleSocket } from './unix-socket.ts';

/**
 * The kernel lowers this to its own maximum, `net.core.somaxconn` on Linux. Beyond Node.js's default of 511, the kernel
 * would drop the packets of a fleet that connects at once, and each client would retransmit after seconds.
 */
const LISTEN_BACKLOG = 65_535;

/** A local address accepts or refuses a connection at once, unless a firewall drops it. */
const DIAL_TIMEOUT_MS = 200;

/** A listen address could not be bound. `cause` is the system error. */
export class ListenError extends Error {
  override readonly name = 'ListenError';

  constructor(address: string, cause: unknown) {
    super(`cannot listen on ${address}: ${messageOf(cause)}`, { cause });
  }
}

/** The address of a bound socket. Both sockets of a `0.0.0.0` URL have the host `0.0.0.0`. */
export type BoundAddress = { readonly host: string; readonly port: number } | { readonly path: string };

export interface BindDeps<S extends Server> {
  readonly logger: Logger;
  /** Fails if the first usable address of a host is in use, instead of trying the next address. */
  readonly failsIfInUse?: boolean;
  /** Called once for each address of a URL. */
  create(endpoint: EndpointUrl): S;
  /** Receives each server once it listens. The caller must close it, even if `bindAll` rejects. */
  onBound(server: S, endpoint: EndpointUrl, address: BoundAddress): void;
}

interface BoundUrl {
  readonly endpoint: EndpointUrl;
  /** The IP addresses of the host that are not bound yet. */
  readonly others: readonly string[];
}

/**
 * Binds every address of every URL, and returns the URLs with their bound ports. One address per URL is enough, because
 * a machine may lack IPv6. Rejects with ListenError if a URL has none.
 */
export async function bindAll<S extends Server>(
  endpoints: readonly EndpointUrl[],
  deps: BindDeps<S>,
): Promise<readonly EndpointUrl[]> {
  const bound: BoundUrl[] = [];
  for (const endpoint of endpoints) {
    try {
      bound.push(await bindFirst(endpoint, deps));
    } catch (error) {
      throw listenError(endpoint, error);
    }
  }
  // The optional addresses come last, because another URL may name one of them.
  for (const url of bound) await bindOthers(url, deps);
  return bound.map(({ endpoint }) => endpoint);
}

/**
 * Returns the error with which `bindAll` would reject because another listener has one of the URLs. It ignores other
 * errors, such as a host name that does not resolve yet.
 */
export async function findUrlInUse(endpoints: readonly EndpointUrl[]): Promise<ListenError | undefined> {
  for (const endpoint of endpoints) {
    const servers: Server[] = [];
    const create = (): Server => createServer((socket) => socket.destroy());
    try {
      // A script may wait for the socket file or the port, so the check must not open a free one.
      if (endpoint.path !== undefined) await removeStaleSocket(endpoint.path);
      else if (endpoint.port !== 0 && (await mayHaveListener(endpoint)))
        await bindFirst(endpoint, { logger: silentLogger, create, onBound: (server) => servers.push(server) });
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'EADDRINUSE') return listenError(endpoint, error);
    }
    for (const server of servers) await once(server.close(), 'close');
  }
  return undefined;
}

/** Only binding proves a listener, because a proxy or a NAT rule can also accept the connection. */
async function mayHaveListener({ host, port }: EndpointUrl): Promise<boolean> {
  const socket = connect({ host, port }).on('error', () => undefined);
  try {
    await once(socket, 'connect', { signal: AbortSignal.timeout(DIAL_TIMEOUT_MS) });
    // A socket can connect to itself at a free port. Without a reset, it would block that port in TIME_WAIT.
    if (socket.localPort === port) socket.resetAndDestroy();
    return true;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== 'ECONNREFUSED';
  } finally {
    socket.destroy();
  }
}

function listenError({ path, host, port }: EndpointUrl, cause: unknown): ListenError {
  return new ListenError(path ?? `${host} port ${port}`, cause);
}

async function bindFirst<S extends Server>(endpoint: EndpointUrl, deps: BindDeps<S>): Promise<BoundUrl> {
  const { path } = endpoint;
  if (path !== undefined) {
    const server = deps.create(endpoint);
    await listenOnSocket(server, path);
    deps.onBound(server, endpoint, { path });
    return { endpoint, others: [] };
  }
  const hosts = (await lookup(endpoint.host, { all: true })).map(({ address }) => address);
  const failures: unknown[] = [];
  for (const host of hosts) {
    try {
      const port = await bindIp(endpoint, { host, port: endpoint.port }, deps);
      const others = hosts.filter((other) => other !== host);
      return { endpoint: endpointUrl(endpoint.host, port, schemeOf(endpoint)), others };
    } catch (error) {
      if (deps.failsIfInUse === true && (error as NodeJS.ErrnoException).code === 'EADDRINUSE') throw error;
      failures.push(error);
    }
  }
  throw failures[0];
}

async function bindOthers<S extends Server>({ endpoint, others }: BoundUrl, deps: BindDeps<S>): Promise<void> {
  const { host, port, url } = endpoint;
  const { logger } = deps;
  const failures: unknown[] = [];
  for (const other of others)
    await bindIp(endpoint, { host: other, port }, deps).catch((error: unknown) => failures.push(error));
  if (failures.length > 0) logger.info('could not bind every address of the host', { host, port, failures });
  const ipv6 = ipv6AddressOf(endpoint);
  if (ipv6 === undefined) return;
  await bindIp(endpoint, ipv6, deps, host).then(
    () => logger.info('listening on IPv4 and IPv6', { url }),
    (error: unknown) => logger.info('listening on IPv4 only', { url, reason: messageOf(error) }),
  );
}

/** Returns the bound port. `host` is reported to `onBound`. */
async function bindIp<S extends Server>(
  endpoint: EndpointUrl,
  address: ListenAddress,
  deps: BindDeps<S>,
  host = address.host,
): Promise<number> {
  const server = deps.create(endpoint);
  await once(server.listen({ ...address, backlog: LISTEN_BACKLOG }), 'listening');
  const { port } = server.address() as AddressInfo;
  deps.onBound(server, endpoint, { host, port });
  return port;
}
