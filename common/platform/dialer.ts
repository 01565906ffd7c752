/**
 * Channel credentials that pass each new socket of a grpc-js client to the caller. grpc-js gives no other access to its
 * sockets. Its own TLS credentials cannot reload certificates, and send an IP address as the SNI name, which TLS forbids.
 */
import { isIP, type Socket } from 'node:net';
import { connect, type ConnectionOptions, type TLSSocket } from 'node:tls';
import { CallCredentials, ChannelCredentials, type experimental } from '@grpc/grpc-js';

interface DialOptions {
  /** Whether `prepare` starts TLS. */
  readonly isSecure: boolean;
  /** Called when the name is resolved, and a TCP connection is about to be opened. */
  readonly onDial?: () => void;
}

export class Dialer extends ChannelCredentials {
  readonly #prepare: (socket: Socket) => Promise<Socket>;
  readonly #options: DialOptions;

  /** `prepare` receives each open TCP connection, and resolves with the socket for HTTP/2, such as that of `handshake`. */
  constructor(prepare: (socket: Socket) => Promise<Socket>, options: DialOptions = { isSecure: true }) {
    super();
    this.#prepare = prepare;
    this.#options = options;
  }

  override _isSecure(): boolean {
    return this.#options.isSecure;
  }

  override _equals(other: ChannelCredentials): boolean {
    return this === other;
  }

  override _createSecureConnector(
    ...[, , callCredentials = CallCredentials.createEmpty()]: Parameters<ChannelCredentials['_createSecureConnector']>
  ): experimental.SecureConnector {
    return {
      connect: async (socket) => ({ socket: await this.#prepare(socket), secure: this.#options.isSecure }),
      waitForReady: async () => this.#options.onDial?.(),
      getCallCredentials: () => callCredentials,
      destroy: () => undefined,
    };
  }
}

/** Starts TLS for HTTP/2 on an open connection to `host`. `explain` also gets the errors after the handshake. */
export function handshake(
  socket: Socket,
  host: string,
  options: ConnectionOptions,
  explain = (error: Error): Error => error,
): Promise<TLSSocket> {
  const name = isIP(host) === 0 && { servername: host };
  return new Promise((resolve, reject) => {
    const secure = connect({ ...options, ...name, host, socket, ALPNProtocols: ['h2'] }, () => resolve(secure));
    secure.on('error', (error) => reject(explain(error)));
  });
}
