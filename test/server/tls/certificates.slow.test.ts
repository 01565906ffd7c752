/** Certificate reloading: valid new files are loaded, invalid ones are rejected, and expiry is logged. */
import { X509Certificate } from 'node:crypto';
import {
  copyFileSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { createConfig } from '../../../server/config/config.ts';
import { type Clock, systemClock } from '../../../server/lib/clock.ts';
import type { Logger } from '../../../server/lib/logger.ts';
import { Certificates } from '../../../server/tls/certificates.ts';
import { readCredentials, readRevokedSerials } from '../../../server/tls/credentials.ts';
import type { TlsSettings } from '../../../server/tls/tls-settings.ts';
import { Authority, type Issued } from '../../harness/certificates.ts';

const DAY_MS = 86_400_000;
const POLL_MS = 10;

let authority: Authority;
let one: Issued;
let two: Issued;
let folder: string;
let logged: string[];
let laterMs: number;
/** The number of polls scheduled. Each poll schedules the next one when it has finished. */
let polls = 0;
const open: Certificates[] = [];

beforeAll(() => {
  authority = new Authority();
  [one, two] = [authority.issue('one'), authority.issue('two')];
});
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'quorate-files-'));
  logged = [];
  laterMs = 0;
});
afterEach(() => {
  for (const certificates of open.splice(0)) certificates.close();
  rmSync(folder, { recursive: true });
});

/** A clock that polls every few milliseconds and can be set days ahead. */
const clock: Clock = {
  ...systemClock,
  now: () => systemClock.now() + laterMs,
  wallTime: () => systemClock.wallTime() + laterMs,
  setTimer(callback) {
    polls += 1;
    return systemClock.setTimer(callback, POLL_MS);
  },
};

function settingsOf(certFile: string, keyFile: string): TlsSettings {
  const own = { 'cert-file': certFile, 'key-file': keyFile };
  return createConfig({ 'listen-client-urls': 'https://127.0.0.1:0', ...own }).clientTls;
}

function watched(certFile: string, keyFile: string, more: Partial<TlsSettings> = {}): Certificates {
  const log = (text: string, facts?: object): void =>
    void logged.push(`${text}: ${Object.values(facts ?? {}).join(' ')}`);
  const logger: Logger = { debug: log, info: log, warn: log, error: log };
  const certificates = new Certificates({ settings: { ...settingsOf(certFile, keyFile), ...more }, clock, logger });
  open.push(certificates);
  return certificates;
}

const nameIn = (certificates: Certificates): string => certificates.current.certificate?.subject ?? '';

/** Waits until the files have been polled more often than a reload requires. */
async function severalPolls(): Promise<void> {
  const target = polls + 10 * open.length;
  await expect.poll(() => polls).toBeGreaterThanOrEqual(target);
}

describe('certificate reloading', () => {
  it('warns once of a certificate that peers will reject, until it is replaced', async () => {
    const [cert, key] = [join(folder, 'cert'), join(folder, 'key')];
    const install = ({ certFile, keyFile }: Issued): void => {
      copyFileSync(certFile, cert);
      copyFileSync(keyFile, key);
    };
    install(one);
    const certificates = watched(cert, key, { requiresCallerCert: true });
    const urls = ['https://127.0.0.1:1', 'https://0.0.0.0:1', 'http://plain:1', 'unixs:///socket'];
    certificates.advertise('peer', [...urls, 'https://[::1]:1']);
    expect(certificates.warnings).toEqual([]);
    certificates.advertise('peer', urls);
    install(authority.issue('wrong', { san: 'DNS:localhost', usage: 'serverAuth' }));
    await expect
      .poll(() => certificates.warnings)
      .toEqual([
        expect.stringContaining('not valid for the advertised URL https://127.0.0.1:1 (it has DNS:localhost)'),
        expect.stringContaining('lacks the extended key usage clientAuth'),
      ]);
    certificates.advertise('peer', urls);
    expect(logged.filter((line) => line.includes('peers reject it'))).toHaveLength(2);
    install(two);
    await expect.poll(() => certificates.warnings).toEqual([]);
  });

  it('waits until the certificate and key match, and notifies listeners once', async () => {
    const [cert, key] = [join(folder, 'cert'), join(folder, 'key')];
    copyFileSync(one.certFile, cert);
    copyFileSync(one.keyFile, key);
    const certificates = watched(cert, key);
    let changes = 0;
    certificates.onChange(() => (changes += 1));
    copyFileSync(two.certFile, cert);
    await expect.poll(() => logged).toHaveLength(1);
    await severalPolls();
    expect(logged).toEqual([expect.stringContaining(`the previous ones stay in use: ${key}: is not the key of`)]);
    expect([nameIn(certificates), changes]).toEqual(['CN=one', 0]);
    copyFileSync(two.keyFile, key);
    await expect.poll(() => nameIn(certificates)).toBe('CN=two');
    await severalPolls();
    expect(changes).toBe(1);
    expect(logged).toHaveLength(2);
    for (const content of ['', readFileSync(one.certFile, 'utf8').slice(0, 200)]) {
      writeFileSync(cert, content);
      await severalPolls();
    }
    rmSync(cert);
    await severalPolls();
    expect(nameIn(certificates)).toBe('CN=two');
  });

  it.each([
    ['trustedCaFile', () => authority.certFile],
    ['certFile', () => one.certFile],
    ['crlFile', () => authority.crlFile],
  ] as const)('rejects a %s whose second PEM block is half written', (name, fileOf) => {
    const file = join(folder, name);
    const whole = readFileSync(fileOf(), 'utf8');
    const settings = { ...settingsOf(one.certFile, one.keyFile), [name]: file };
    for (const missing of [whole.length - 40, 12]) {
      writeFileSync(file, whole + whole.slice(0, -missing));
      expect(() => [readCredentials(settings), readRevokedSerials(settings)]).toThrow(`${file}: `);
    }
    writeFileSync(file, whole + whole);
    expect(readCredentials(settings).certificate?.subject).toBe('CN=one');
    expect(() => readRevokedSerials(settings)).not.toThrow();
  });

  it('keeps a valid certificate if the new one is expired or not yet valid', async () => {
    const [cert, key] = [join(folder, 'cert'), join(folder, 'key')];
    const put = async ({ certFile, keyFile }: Issued): Promise<void> => {
      copyFileSync(certFile, cert);
      copyFileSync(keyFile, key);
      await severalPolls();
    };
    await put(one);
    const certificates = watched(cert, key);
    await put(authority.issue('old', { fromDays: -9, toDays: -1 }));
    expect(logged).toEqual([
      expect.stringMatching(/the previous ones stay in use: .*cert: has expired: it was valid until /),
    ]);
    await put(authority.issue('early', { fromDays: 1, toDays: 300 }));
    expect(logged[1]).toMatch(/the previous ones stay in use: .*cert: is not valid yet: it is valid from /);
    expect([nameIn(certificates), logged.length]).toEqual(['CN=one', 2]);
    laterMs = 2 * DAY_MS;
    await expect.poll(() => nameIn(certificates)).toBe('CN=early');
  });

  it.each(['has expired', 'has no matching key'])('applies a new CRL even if the new certificate %s', async (fault) => {
    const [cert, key, crl] = ['cert', 'key', 'crl'].map((name) => join(folder, name)) as [string, string, string];
    copyFileSync(one.certFile, cert);
    copyFileSync(one.keyFile, key);
    copyFileSync(authority.crlFile, crl);
    const certificates = watched(cert, key, { crlFile: crl });
    const thief = authority.issue('thief');
    authority.revoke(thief);
    copyFileSync(authority.crlFile, crl);
    const old = authority.issue('old', { fromDays: -9, toDays: -1 });
    copyFileSync(old.certFile, cert);
    if (fault === 'has expired') copyFileSync(old.keyFile, key);
    const presented = new X509Certificate(thief.cert).toLegacyObject();
    const check = (): unknown => certificates.dialOptions.checkServerIdentity?.('localhost', presented)?.message;
    await expect.poll(check).toBe('was revoked');
    expect(nameIn(certificates)).toBe('CN=one');
  });

  it('follows the symlink swap of a Kubernetes Secret volume', async () => {
    for (const [version, issued] of [one, two].entries()) {
      mkdirSync(join(folder, `v${version}`));
      copyFileSync(issued.certFile, join(folder, `v${version}`, 'tls.crt'));
      copyFileSync(issued.keyFile, join(folder, `v${version}`, 'tls.key'));
    }
    symlinkSync('v0', join(folder, '..data'));
    for (const file of ['tls.crt', 'tls.key']) symlinkSync(`..data/${file}`, join(folder, file));
    const certificates = watched(join(folder, 'tls.crt'), join(folder, 'tls.key'));
    expect(nameIn(certificates)).toBe('CN=one');
    symlinkSync('v1', join(folder, '..data_tmp'));
    renameSync(join(folder, '..data_tmp'), join(folder, '..data'));
    await expect.poll(() => nameIn(certificates)).toBe('CN=two');
    expect(logged).toEqual([expect.stringContaining('certificate files read again')]);
  });
});

it('certificate expiry is logged daily, starting a month before the certificate expires', async () => {
  const issued = authority.issue('short', { toDays: 40 });
  watched(issued.certFile, issued.keyFile);
  await severalPolls();
  expect(logged).toEqual([]);
  const logCounts: number[] = [];
  for (const days of [11, 11.5, 12.5, 40.1, 40.2]) {
    laterMs = days * DAY_MS;
    await severalPolls();
    logCounts.push(logged.length);
  }
  expect(logCounts).toEqual([1, 1, 2, 3, 3]);
  expect(logged[1]).toContain(`the certificate of this member expires soon: ${issued.certFile}`);
  expect(logged[2]).toContain('the certificate of this member has expired');
});

it('the reported expiry of a certificate is that of its CA if the CA expires first', async () => {
  const [short, other, longer] = [new Authority('short', 20), new Authority('other', 5), new Authority('longer', 90)];
  const { certFile, keyFile } = short.issue('member', { toDays: 40 });
  const daysWith = (...trusted: readonly Authority[]): number => {
    const trustedCaFile = join(folder, 'ca');
    writeFileSync(trustedCaFile, trusted.map(({ cert }) => cert).join(''));
    return Math.round((Number(watched(certFile, keyFile, { trustedCaFile }).endsAt) - Date.now()) / DAY_MS);
  };
  expect([daysWith(other, longer), logged]).toEqual([40, []]);
  expect(daysWith(other, short)).toBe(20);
  expect(logged).toEqual([expect.stringMatching(/^a CA of the certificate of this member expires soon.*CN=short/)]);
});

it('a certificate that is not yet valid is logged at startup', () => {
  const early = authority.issue('next', { fromDays: 1, toDays: 300 });
  watched(early.certFile, early.keyFile);
  expect(logged).toEqual([
    expect.stringContaining(`is not valid yet: TLS connections will be rejected: ${early.certFile}`),
  ]);
});
