/** The TLS credentials with which a member dials a peer or etcd. They explain a failed handshake. */
import { Dialer, handshake } from '../../../common/platform/dialer.ts';
import type { DialTls } from '../../tls/certificates.ts';
import { dialProblem } from '../../tls/handshake-problems.ts';

/** Receives the reason when a handshake fails because of the TLS configuration, and not because of the network. */
export type OnProblem = (problem: string) => void;

export class DialCredentials extends Dialer {
  constructor(host: string, options: DialTls, onProblem?: OnProblem) {
    const explain = (error: Error): Error => {
      const problem = dialProblem(error);
      if (problem !== undefined) onProblem?.(problem);
      return new Error(problem ?? error.message, { cause: error });
    };
    super(async (socket) => {
      const secure = await handshake(socket, host, options, explain);
      options.onSecure?.(secure);
      return secure;
    });
  }
}
