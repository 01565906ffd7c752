/** TLS credentials for grpc-js clients. The library's own send an IP address as the SNI name, which TLS forbids. */
import { isIP, type Socket } from 'node:net';
import { connect, type ConnectionOptions, type TLSSocket } from 'node:tls';
import { CallCredentials, ChannelCredentials, type experimental } from '@grpc/grpc-js';

export class TlsDialer extends ChannelCredentials {
  readonly #secure: (socket: Socket) => Promise<TLSSocket>;

  /** `secure` calls `handshake` for each new connection. */
  constructor(secure: (socket: Socket) => Promise<TLSSocket>) {
    super();
    this.#secure = secure;
  }

  override _isSecure(): boolean {
    return true;
  }

  override _equals(other: ChannelCredentials): boolean {
    return this === other;
  }

  override _createSecureConnector(
    ...[, , callCredentials = CallCredentials.createEmpty()]: Parameters<ChannelCredentials['_createSecureConnector']>
  ): experimental.SecureConnector {
    return {
      connect: async (socket) => ({ socket: await this.#secure(socket), secure: true }),
      waitForReady: () => Promise.resolve(),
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
