/** Translates the OpenSSL error codes of a failed TLS handshake into readable messages. */
import { certificateProblem } from './certificate-problems.ts';

const problems: readonly (readonly [code: RegExp, problem: string])[] = [
  [/UNSUPPORTED_PROTOCOL|VERSION_TOO_LOW|ALERT_PROTOCOL_VERSION/, 'no TLS version in common'],
  [/NO_SHARED_CIPHER|ALERT_HANDSHAKE_FAILURE/, 'no cipher suite in common'],
  [/NO_APPLICATION_PROTOCOL/, 'the other side does not support HTTP/2'],
  [/ALERT_UNKNOWN_CA/, 'the other side does not trust the CA of this certificate'],
  [/ALERT_CERTIFICATE_EXPIRED/, 'the other side reports that this certificate has expired or is not valid yet'],
  [/ALERT_(BAD_)?CERTIFICATE/, 'the other side does not accept this certificate: check its subject alternative names'],
  [/WRONG_VERSION_NUMBER|PACKET_LENGTH_TOO_LONG|HTTP_REQUEST/, 'the other side speaks plain text, not TLS'],
];

/** Returns why the TLS handshake failed, or undefined for a non-TLS error such as a broken connection. */
export function handshakeProblem(error: Error): string | undefined {
  const { code = '', message } = error as NodeJS.ErrnoException;
  if (!/^ERR_(SSL|TLS)_/.test(code)) return undefined;
  return problems.find(([pattern]) => pattern.test(code))?.[1] ?? `the TLS handshake failed: ${message}`;
}

/** Describes why an outgoing TLS connection failed. Returns undefined for a non-TLS error, which may be transient. */
export function dialProblem(failure: Error): string | undefined {
  // A stream that was waiting for the connection reports only a cancellation. The TLS error is its cause.
  const error = failure.cause instanceof Error ? failure.cause : failure;
  const { code = '', message } = error as NodeJS.ErrnoException;
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID') return `the remote certificate does not match the host name: ${message}`;
  const problem = certificateProblem(error);
  return problem === undefined ? handshakeProblem(error) : `the remote certificate ${problem}`;
}
