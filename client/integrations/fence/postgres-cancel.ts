/** Sends PostgreSQL's CancelRequest, which needs no login and no slot of the pool, and which PgBouncer forwards. */
import { hasMethod } from '../../core/argument-types.ts';
import { propertyOf } from '../../core/quorate-error.ts';

/** The timeout of a cancel request, including its connection. */
const CANCEL_MS = 2_000;

/** The private members of `pg`'s Client. */
interface Session {
  readonly host: string;
  readonly port: number;
  readonly processID: number;
  readonly secretKey: number;
  readonly connection: Wire;
}

/** The class `Connection` of `pg`, which implements the protocol on one socket. */
interface Wire {
  readonly constructor: new (config: Pick<Wire, 'ssl' | 'sslNegotiation'>) => Wire;
  readonly stream: { destroy(): void };
  readonly ssl: unknown;
  readonly sslNegotiation: string | undefined;
  on(event: 'error', listener: () => void): void;
  once(event: 'connect' | 'sslconnect' | 'end', listener: () => void): void;
  connect(portOrPath: number | string, host?: string): void;
  requestSsl(): void;
  cancel(processID: number, secretKey: number): void;
}

/**
 * Cancels the running statement of a `pg` client, if there is one. Resolves with true when the server has handled the request,
 * and with false if the request was not sent. Rejects if the request is still under way, and so may hit a later statement.
 */
export function cancelStatement(client: object): Promise<boolean> {
  if (!isCancelable(client)) return Promise.resolve(false);
  const { host, port, processID, secretKey, connection } = client;
  const { ssl, sslNegotiation } = connection;
  return new Promise((resolve, reject) => {
    const wire = new connection.constructor({ ssl, sslNegotiation });
    let isSent = false;
    const timer = setTimeout(() => {
      if (isSent) reject(new Error(`PostgreSQL has not confirmed a cancel request within ${CANCEL_MS} ms`));
      wire.stream.destroy();
    }, CANCEL_MS);
    // The request contains the session's secret key, so it uses TLS if the session does.
    wire.once(ssl ? 'sslconnect' : 'connect', () => {
      isSent = true;
      wire.cancel(processID, secretKey);
    });
    if (ssl && sslNegotiation !== 'direct') wire.once('connect', () => wire.requestSsl());
    wire.on('error', () => wire.stream.destroy());
    // The server sends no response. It closes the socket after it has signaled the session.
    wire.once('end', () => {
      clearTimeout(timer);
      resolve(isSent);
    });
    if (host.startsWith('/')) wire.connect(`${host}/.s.PGSQL.${port}`);
    else wire.connect(port, host);
  });
}

/** Returns false for `pg-native`, for an adapter's own object, and for a custom `stream` that does not lead to `port`. */
function isCancelable(client: object): client is Session {
  const host = propertyOf(client, 'host');
  const wire = propertyOf(client, 'connection');
  if (typeof host !== 'string' || typeof propertyOf(client, 'processID') !== 'number') return false;
  if (!hasMethod(wire, 'cancel') || !hasMethod(wire, 'requestSsl')) return false;
  const isUnixSocket = host.startsWith('/');
  if (isUnixSocket) return true;
  const socket = propertyOf(wire, 'stream');
  return propertyOf(socket, 'remotePort') === propertyOf(client, 'port');
}
