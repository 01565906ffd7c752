/** TLS credentials for grpc-js clients. The library's own send an IP address as the SNI name, which TLS forbids. */
import { isIP, type Socket } from 'node:net';
import { connect, type ConnectionOptions } from 'node:tls';
import { CallCredentials, ChannelCredentials, type experimental } from '@grpc/grpc-js';
import { dialProblem } from '../../tls/handshake-problems.js';

/** Receives the reason when a handshake fails because of the TLS configuration, and not because of the network. */
export type OnProblem = (problem: string) => void;

export class DialCredentials extends ChannelCredentials {
  readonly #options: ConnectionOptions;
  readonly #onProblem: OnProblem | undefined;

  constructor(host: string, options: ConnectionOptions, onProblem?: OnProblem) {
    super();
    this.#onProblem = onProblem;
    this.#options = { ...options, host, ...(isIP(host) === 0 && { servername: host }), ALPNProtocols: ['h2'] };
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
      connect: (socket) => this.#secure(socket),
      waitForReady: () => Promise.resolve(),
      getCallCredentials: () => callCredentials,
      destroy: () => undefined,
    };
  }

  #secure(socket: Socket): Promise<experimental.SecureConnectResult> {
    return new Promise((resolve, reject) => {
      const secure = connect({ ...this.#options, socket }, () => resolve({ socket: secure, secure: true }));
      secure.on('error', (error) => {
        const problem = dialProblem(error);
        if (problem !== undefined) this.#onProblem?.(problem);
        reject(new Error(problem ?? error.message, { cause: error }));
      });
    });
  }
}
