import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { plainSerial, revokedSerials } from '../../../server/tls/revocation-list.js';
import { Authority } from '../../harness/certificates.js';

const derOf = (pem: string): Buffer => Buffer.from(pem.replace(/-----[^-]+-----/g, ''), 'base64');

it('revokedSerials reads the serial numbers from PEM, DER and concatenated CRLs', () => {
  const [one, two] = [new Authority('one'), new Authority('two')];
  const read = ({ crlFile }: Authority): string => readFileSync(crlFile, 'utf8');
  expect(revokedSerials(Buffer.from(read(one)))).toEqual(new Set());
  const revoked = [one.issue('a'), one.issue('b'), two.issue('c')];
  for (const [place, certificate] of revoked.entries()) (place < 2 ? one : two).revoke(certificate);
  one.issue('d');
  const serials = revoked.map(({ cert }) => plainSerial(new X509Certificate(cert).serialNumber));
  expect(revokedSerials(Buffer.from(read(one) + read(two)))).toEqual(new Set(serials));
  expect(revokedSerials(derOf(read(one)))).toEqual(new Set(serials.slice(0, 2)));
});

it('revokedSerials rejects a truncated CRL and other file types', () => {
  const authority = new Authority();
  const list = derOf(readFileSync(authority.crlFile, 'utf8'));
  for (const bytes of [Buffer.from('a text'), derOf(authority.cert), list.subarray(0, 60)])
    expect(() => revokedSerials(bytes)).toThrow('is not a revocation list');
});
