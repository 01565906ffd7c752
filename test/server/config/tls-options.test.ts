/** Startup errors for unusable TLS files, and for TLS options that have no effect. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { ConfigError, loadConfig } from '../../../server/config/config.ts';
import { Authority, type Issued } from '../../harness/certificates.ts';

let authority: Authority;
let one: Issued;
let two: Issued;
beforeAll(() => {
  authority = new Authority();
  [one, two] = [authority.issue('one'), authority.issue('two')];
  writeFileSync(join(authority.folder, 'text'), 'no certificate');
});

const SECURE = ['--listen-client-urls=https://127.0.0.1:1', '--listen-peer-urls=https://127.0.0.1:2'];
const inFolder = (file: string): string => join(authority.folder, file);

function problemsOf(...args: readonly string[]): readonly string[] {
  try {
    loadConfig(args, {});
    return [];
  } catch (error) {
    if (error instanceof ConfigError) return error.problems;
    throw error;
  }
}

function flags(files: Readonly<Record<string, string>>): readonly string[] {
  return Object.entries(files).map(([flag, file]) => `--${flag}=${file}`);
}

describe('TLS file validation at startup', () => {
  it.each<[name: string, cert: () => string, key: () => string, flag: string, reason: string]>([
    ['a missing file', () => inFolder('none'), () => one.keyFile, 'cert-file', 'there is no such file'],
    ['a directory', () => authority.folder, () => one.keyFile, 'cert-file', 'EISDIR'],
    ['a non-PEM certificate', () => inFolder('text'), () => one.keyFile, 'cert-file', 'holds no certificate in PEM'],
    ['a non-PEM key', () => one.certFile, () => inFolder('text'), 'key-file', 'holds no private key in PEM'],
    ['a mismatched key', () => one.certFile, () => two.keyFile, 'key-file', 'is not the key of the certificate'],
  ])('rejects %s, and reports the flag and the path', (_, cert, key, flag, reason) => {
    const peer = { 'peer-cert-file': cert(), 'peer-key-file': key() };
    const problems = problemsOf(...SECURE, ...flags({ 'cert-file': cert(), 'key-file': key(), ...peer }));
    const path = flag === 'cert-file' ? cert() : key();
    expect(problems).toEqual([
      expect.stringContaining(`--${flag}: ${path}: ${reason}`),
      expect.stringContaining(`--peer-${flag}: ${path}: ${reason}`),
    ]);
  });

  it('rejects an invalid CA or CRL file, and reports the flag and the path', () => {
    const own = { 'peer-cert-file': one.certFile, 'peer-key-file': one.keyFile };
    expect(problemsOf(...flags({ ...own, 'peer-trusted-ca-file': inFolder('text') }))).toEqual([
      `--peer-trusted-ca-file: ${inFolder('text')}: holds no certificate in PEM`,
    ]);
    expect(problemsOf(...flags({ ...own, 'peer-crl-file': authority.certFile }))).toEqual([
      `--peer-crl-file: ${authority.certFile}: is not a revocation list, or is truncated`,
    ]);
    expect(problemsOf(...flags({ ...own, 'peer-crl-file': authority.crlFile }))).toEqual([]);
  });
});

it('conflicting TLS options are rejected at startup', () => {
  expect(problemsOf('--tls-min-version=TLS1.3', '--tls-max-version=TLS1.2')).toEqual([
    '--tls-max-version: is older than tls-min-version',
  ]);
  expect(problemsOf('--peer-cert-allowed-cn=a', '--peer-cert-allowed-hostname=b')).toEqual([
    '--peer-cert-allowed-hostname: cannot be combined with peer-cert-allowed-cn',
  ]);
  expect(problemsOf('--auto-tls', '--data-dir=:memory:')).toEqual(['--auto-tls: needs a data directory on a disk']);
});

describe.each<[client: string, peer: string, value: () => string]>([
  ['client-cert-auth', 'peer-client-cert-auth', () => 'true'],
  ['client-cert-allowed-cn', 'peer-cert-allowed-cn', () => 'a'],
  ['client-cert-allowed-hostname', 'peer-cert-allowed-hostname', () => 'a'],
  ['client-crl-file', 'peer-crl-file', () => authority.crlFile],
])('the restrictions --%s and --%s', (client, peer, value) => {
  const both = (): readonly string[] => flags({ [client]: value(), [peer]: value() });

  it('are refused on a TLS port without a CA', () => {
    const files = { 'cert-file': one.certFile, 'key-file': one.keyFile };
    const own = flags({ ...files, 'peer-cert-file': one.certFile, 'peer-key-file': one.keyFile });
    for (const certificates of [own, ['--auto-tls', '--peer-auto-tls']]) {
      expect(problemsOf(...SECURE, ...certificates, ...both())).toEqual([
        expect.stringMatching(`^--${client}: needs a CA: .* Set trusted-ca-file `),
        expect.stringMatching(`^--${peer}: needs a CA: .* Set peer-trusted-ca-file `),
      ]);
    }
    const trust = flags({ 'trusted-ca-file': authority.certFile, 'peer-trusted-ca-file': authority.certFile });
    expect(loadConfig([...SECURE, ...own, ...both(), ...trust], {})).toMatchObject({ warnings: [] });
  });

  it('are refused on a client port without TLS, and cause a warning on a peer port without TLS', () => {
    expect(problemsOf(...both())).toEqual([expect.stringMatching(`^--${client}: has no effect.* listen-client-urls`)]);
    expect(loadConfig(flags({ [peer]: value() }), {})).toMatchObject({
      warnings: ['certificates are not checked on peer connections: no listen URL uses https'],
    });
  });
});

it('--trusted-ca-file needs one TLS URL, which may be beside an http URL as in the migration to TLS', () => {
  const files = flags({ 'cert-file': one.certFile, 'key-file': one.keyFile, 'trusted-ca-file': authority.certFile });
  expect(problemsOf(...files)).toEqual([expect.stringContaining('--trusted-ca-file: has no effect')]);
  expect(problemsOf(...files, '--listen-metrics-urls=https://127.0.0.1:1')).toEqual(problemsOf(...files));
  expect(problemsOf(...files, '--listen-client-urls=http://127.0.0.1:1,https://127.0.0.1:2')).toEqual([]);
});

it('a configured certificate causes a warning if no listen URL uses https', () => {
  const files = { 'cert-file': one.certFile, 'key-file': one.keyFile };
  const peerFiles = { 'peer-cert-file': one.certFile, 'peer-key-file': one.keyFile };
  const rule = 'no listen URL uses https';
  expect(loadConfig(flags({ ...files, ...peerFiles }), {})).toMatchObject({
    warnings: [
      `${one.certFile} is not used for client connections: ${rule}`,
      `${one.certFile} is not used for peer connections: ${rule}`,
    ],
  });
  expect(loadConfig([...SECURE, ...flags({ ...files, ...peerFiles })], {})).toMatchObject({ warnings: [] });
});

it('a non-loopback https peer URL causes a warning without --peer-trusted-ca-file', () => {
  const files = flags({ 'peer-cert-file': one.certFile, 'peer-key-file': one.keyFile });
  const listening = ['--listen-peer-urls=https://0.0.0.0:2', '--initial-advertise-peer-urls=https://m1:2'];
  const warnings = ['https://0.0.0.0:2 accepts unauthenticated peers: set peer-trusted-ca-file'];
  expect(loadConfig([...listening, ...files], {})).toMatchObject({ warnings });
  const trusting = `--peer-trusted-ca-file=${authority.certFile}`;
  expect(loadConfig([...listening, ...files, trusting], {})).toMatchObject({ warnings: [] });
});

it.each([['cert'], ['key'], ['cert', 'key']])(
  'a missing --peer-client-%s-file is an error, whether or not a peer URL uses TLS',
  (...kinds) => {
    const args = kinds.map((kind) => `--peer-client-${kind}-file=${inFolder('missing')}`);
    expect(problemsOf(...args)).toEqual([expect.stringContaining('peer-client-')]);
    const secure = '--initial-advertise-peer-urls=https://127.0.0.1:2';
    expect(problemsOf(...args, secure)).toEqual([expect.stringContaining('peer-client-')]);
  },
);
