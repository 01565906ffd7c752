import { certificateProblem } from './certificate-problems.js';
import { handshakeProblem } from './handshake-problems.js';

/** Describes why an outgoing TLS connection failed. Returns undefined for a non-TLS error, which may be transient. */
export function dialProblem(failure: Error): string | undefined {
  // A stream that was waiting for the connection reports only a cancellation. The TLS error is its cause.
  const error = failure.cause instanceof Error ? failure.cause : failure;
  const { code = '', message } = error as NodeJS.ErrnoException;
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID') return `the remote certificate does not match the host name: ${message}`;
  const problem = certificateProblem(error);
  return problem === undefined ? handshakeProblem(error) : `the remote certificate ${problem}`;
}
