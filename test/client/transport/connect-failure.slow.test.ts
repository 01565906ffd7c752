/** Tests how connection errors from grpc-js and OpenSSL are reworded. */
import { expect, it } from 'vitest';
import { plainText } from '../../../client/transport/connect-failure.ts';

it.each([
  ['error:05800074:x509 certificate routines::key values mismatch', 'does not match the client certificate'],
  ['error:0480006C:PEM routines::no start line', 'the two are not swapped'],
  ['self-signed certificate in certificate chain', "the server's certificate was refused"],
])('the client explains the TLS error "%s" as a problem with its own or the server\'s certificate', (error, reason) => {
  const details = `No connection established. Last error: Error: ${error}. Resolution note: `;
  expect(plainText(details)).toContain(reason);
});
