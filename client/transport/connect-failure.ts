/** Rewrites grpc-js connection errors as actionable messages. grpc-js exposes the cause only in the status text. */

const NO_CONNECTION = /^No connection established\. Last error: (?:Error(?: \[\w+\])?: )?(.*?)\.? Resolution note: /s;
const NO_GRPC = /^Received HTTP status code 200|Call ended without gRPC status/;

const reasons: readonly (readonly [pattern: RegExp, reason: string])[] = [
  [/ECONNREFUSED/, 'connection refused, no server listens there'],
  [/^connect ENOENT/, 'the socket file does not exist'],
  [/wrong version number|packet length too long/, 'the server does not use TLS: use http://'],
  [/^Protocol error/, 'the server does not speak HTTP/2: another service listens there'],
  [/^Failed to connect/, 'the server closed the connection immediately: if it expects TLS, use https://'],
];

/** Errors in the client's own certificate or key. Checked first, because their text can also contain "certificate". */
const ownFaults: readonly (readonly [pattern: RegExp, reason: string])[] = [
  [/key values mismatch/, 'the key in the tls option does not match the client certificate'],
  [/no start line/, 'the tls option has no valid certificate or key: check that the two are not swapped'],
];

/** Whether a call failed because no TCP connection could be opened. */
export function isDialFailure(details: string): boolean {
  return NO_CONNECTION.exec(details)?.[1]?.startsWith('connect E') === true;
}

/** Whether a text from `plainText` reports a certificate that either side refuses, or a server without TLS. */
export function isTlsFailure(text: string): boolean {
  return /certificate|the tls option|does not use TLS/.test(text);
}

/** Returns a clearer message for a known connection error, and any other status text unchanged. */
export function plainText(details: string): string {
  if (details.startsWith('Name resolution failed')) return 'the host name was not found';
  if (details.startsWith('Deadline exceeded after ')) return 'no answer in time';
  if (NO_GRPC.test(details)) return 'the server does not speak gRPC: another service listens there';
  const error = NO_CONNECTION.exec(details)?.[1]?.trim();
  if (error === undefined) return details;
  const ownFault = ownFaults.find(([pattern]) => pattern.test(error));
  if (ownFault !== undefined) return `${ownFault[1]}: ${error}`;
  if (/certificate|altnames/.test(error)) return `the server's certificate was refused, check the tls option: ${error}`;
  return reasons.find(([pattern]) => pattern.test(error))?.[1] ?? error;
}
