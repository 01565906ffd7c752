/** Channel credentials that report the steps of each connection attempt. grpc-js gives no other access to its sockets. */
import type { Socket } from 'node:net';
import { ChannelCredentials, type experimental } from '@grpc/grpc-js';

type ConnectorParameters = Parameters<ChannelCredentials['_createSecureConnector']>;

export interface ConnectObserver {
  /** The name is resolved, and a TCP connection is about to be opened. */
  onDial(): void;
  /** The TCP connection is open. The TLS and HTTP/2 handshakes start when the promise resolves. */
  onSocket(socket: Socket): Promise<void>;
}

export class ObservedCredentials extends ChannelCredentials {
  readonly #credentials: ChannelCredentials;
  readonly #observer: ConnectObserver;

  constructor(credentials: ChannelCredentials, observer: ConnectObserver) {
    super();
    this.#credentials = credentials;
    this.#observer = observer;
  }

  override _isSecure(): boolean {
    return this.#credentials._isSecure();
  }

  override _equals(other: ChannelCredentials): boolean {
    return this === other;
  }

  override _createSecureConnector(...parameters: ConnectorParameters): experimental.SecureConnector {
    const connector = this.#credentials._createSecureConnector(...parameters);
    return {
      connect: async (socket) => {
        await this.#observer.onSocket(socket);
        return connector.connect(socket);
      },
      waitForReady: () => {
        this.#observer.onDial();
        return connector.waitForReady();
      },
      getCallCredentials: () => connector.getCallCredentials(),
      destroy: () => connector.destroy(),
    };
  }
}
