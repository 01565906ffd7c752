/** Why there is no connection, in plain words. grpc-js tells the reason only within the text of a call's status. */

const NO_CONNECTION = /^No connection established\. Last error: (?:Error(?: \[\w+\])?: )?(.*?)\.? Resolution note: /s;
const NO_GRPC = /^Received HTTP status code 200|Call ended without gRPC status/;

const reasons: readonly (readonly [pattern: RegExp, reason: string])[] = [
  [/ECONNREFUSED/, 'connection refused, no server listens there'],
  [/wrong version number|packet length too long/, 'the server speaks plain text, not TLS: write http://'],
  [/^Protocol error/, 'the server does not speak HTTP/2: another service listens there'],
  [/^Failed to connect/, 'the server closed the connection at once: if it expects TLS, write https://'],
];

/** In what this client shows of itself; OpenSSL speaks of certificates there as well. */
const ownFaults: readonly (readonly [pattern: RegExp, reason: string])[] = [
  [/key values mismatch/, "the key in the option tls is not that of this client's certificate"],
  [/no start line/, 'the option tls has no certificate where one belongs, or no key: were the two exchanged?'],
];

/** Whether a call failed because no TCP connection could be opened. */
export function isDialFailure(details: string): boolean {
  return NO_CONNECTION.exec(details)?.[1]?.startsWith('connect E') === true;
}

/** Texts of other kinds stay as they are. */
export function plainText(details: string): string {
  if (details.startsWith('Name resolution failed')) return 'the host name was not found';
  if (details.startsWith('Deadline exceeded after ')) return 'no answer in time';
  if (NO_GRPC.test(details)) return 'the server does not speak gRPC: another service listens there';
  const error = NO_CONNECTION.exec(details)?.[1]?.trim();
  if (error === undefined) return details;
  const ownFault = ownFaults.find(([pattern]) => pattern.test(error));
  if (ownFault !== undefined) return `${ownFault[1]}: ${error}`;
  if (/certificate|altnames/.test(error)) return `the server's certificate was refused, see the option tls: ${error}`;
  return reasons.find(([pattern]) => pattern.test(error))?.[1] ?? error;
}
