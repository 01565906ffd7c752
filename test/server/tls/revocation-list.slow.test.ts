import { X509Certificate } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { createConfig } from '../../../server/config/config.ts';
import { silentLogger } from '../../../server/lib/logger.ts';
import { plainSerial, revokedSerials } from '../../../server/tls/revocation-list.ts';
import { Revocations } from '../../../server/tls/revocations.ts';
import { Authority } from '../../harness/certificates.ts';

const derOf = (pem: string): Buffer => Buffer.from(pem.replace(/-----[^-]+-----/g, ''), 'base64');

/** Encodes a DER field. */
function field(tag: number, ...content: readonly Buffer[]): Buffer {
  const { length } = Buffer.concat(content);
  const lengthBytes = length < 0x80 ? [length] : [0x83, length >> 16, length >> 8, length];
  return Buffer.concat([Buffer.from([tag, ...lengthBytes]), ...content]);
}

const DATE = field(0x17, Buffer.from('270101000000Z'));
const entryOf = (serial: string): Buffer => field(0x30, field(0x02, Buffer.from(serial, 'hex')), DATE);
/** Returns an unsigned list. */
const listOf = (entries: Buffer): Buffer => field(0x30, field(0x30, DATE, field(0x30, entries)));

it('revokedSerials reads the serial numbers from PEM, DER and concatenated CRLs', () => {
  const [one, two] = [new Authority('one'), new Authority('two')];
  const read = ({ crlFile }: Authority): string => readFileSync(crlFile, 'utf8');
  const issued = [one.issue('a'), one.issue('b'), two.issue('c'), one.issue('d')];
  const revokedBy = (list: Buffer): boolean[] =>
    issued.map(({ cert }) => revokedSerials(list).has(plainSerial(new X509Certificate(cert).serialNumber)));
  expect(revokedBy(Buffer.from(read(one)))).toEqual([false, false, false, false]);
  for (const [place, certificate] of issued.slice(0, 3).entries()) (place < 2 ? one : two).revoke(certificate);
  expect(revokedBy(Buffer.from(read(one) + read(two)))).toEqual([true, true, true, false]);
  expect(revokedBy(derOf(read(one)))).toEqual([true, true, false, false]);
});

it('revokedSerials ignores leading zeros, case and repeated entries', () => {
  const revoked = revokedSerials(listOf(Buffer.concat(['00', '0a', '0a', '00ff', '0100'].map(entryOf))));
  expect(
    ['0', '00', 'A', '0A', 'FF', '100', '1', '0B', 'FF00'].filter((one) => !revoked.has(plainSerial(one))),
  ).toEqual(['1', '0B', 'FF00']);
});

it('a reload does not parse the same invalid content again, and accepts a repaired file', () => {
  const { crlFile } = new Authority();
  const revocations = new Revocations({ ...createConfig({}).clientTls, crlFile }, silentLogger);
  const reload = (content: Buffer): void => {
    writeFileSync(crlFile, content);
    revocations.load();
  };
  const list = listOf(entryOf('01'));
  const causeOfFailure = (): unknown => {
    try {
      return reload(list.subarray(0, -1));
    } catch (error) {
      return (error as Error).cause;
    }
  };
  const first = causeOfFailure();
  expect(String(first)).toContain('is not a revocation list');
  expect(causeOfFailure()).toBe(first);
  expect(() => reload(list)).not.toThrow();
});

it('revokedSerials rejects a truncated CRL and other file types', () => {
  const authority = new Authority();
  const list = derOf(readFileSync(authority.crlFile, 'utf8'));
  for (const bytes of [
    Buffer.from('a text'),
    derOf(authority.cert),
    list.subarray(0, 60),
    Buffer.alloc(0),
    Buffer.concat([list, list]),
    listOf(field(0x30)),
    listOf(field(0x30, DATE)),
  ])
    expect(() => revokedSerials(bytes)).toThrow('is not a revocation list');
});
