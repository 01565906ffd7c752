/** Certificate, key and CA files as tools and people write them, on a member and in the client. */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../client/index.ts';
import { silentLogger } from '../../../client/lib/logger.ts';
import { TlsMaterial } from '../../../client/transport/tls-credentials.ts';
import { createConfig, startServer } from '../../../server/index.ts';
import { Authority, type Issued } from '../../harness/certificates.ts';

let root: Authority;
let issuing: Authority;
let sibling: Authority;
let member: Issued;
let files = 0;

beforeAll(() => {
  root = new Authority('root');
  issuing = new Authority('issuing', 100, root);
  sibling = new Authority('sibling', 100, root);
  member = issuing.issue('member');
});

function saved(content: string | Buffer): string {
  const path = join(root.folder, `saved-${(files += 1)}`);
  writeFileSync(path, content);
  return path;
}

interface Files {
  readonly caFile: string;
  readonly certFile: string;
  readonly keyFile: string;
}

const goodFiles = (): Files => ({ caFile: issuing.certFile, certFile: member.certFile, keyFile: member.keyFile });

async function serve({ caFile, certFile, keyFile }: Files): Promise<string> {
  const server = await startServer(
    createConfig({
      'data-dir': ':memory:',
      'heartbeat-interval': 20,
      'election-timeout': 200,
      'listen-client-urls': 'https://127.0.0.1:0',
      'listen-peer-urls': 'http://127.0.0.1:0',
      'cert-file': certFile,
      'key-file': keyFile,
      'trusted-ca-file': caFile,
    }),
  );
  onTestFinished(() => server.stop());
  return server.clientUrls[0] ?? '';
}

async function expectMutualTls(tls: Files): Promise<void> {
  const client = await connect(await serve(tls), { tls, connectTimeout: 20_000 });
  await client.kv.put('key', 'value');
  expect(await client.kv.get('key')).toMatchObject({ key: 'key' });
  await client.close();
}

describe('every certificate of a CA file is a trust anchor', () => {
  it('the issuing intermediate CA is trusted without its root', () => expectMutualTls(goodFiles()));

  it('a single leaf certificate is trusted', () => expectMutualTls({ ...goodFiles(), caFile: member.certFile }));

  it('another intermediate CA of the same root is not trusted', async () => {
    const { cert, key } = sibling.issue('stranger');
    const tls = { ca: issuing.cert, cert: cert + sibling.cert + root.cert, key };
    const url = await serve(goodFiles());
    // On a busy machine, an attempt can time out before its handshake has failed.
    const attempt = () => connect(url, { tls, connectTimeout: 1_500 }).then((client) => client.close(), String);
    await expect.poll(attempt).toContain('untrusted CA');
  });
});

it.each<[form: string, save: (pem: string) => string | Buffer]>([
  ['indented', (pem) => pem.replace(/^/gm, '    ')],
  ['on one line', (pem) => pem.replaceAll('\n', ' ')],
  ['in UTF-16 with CRLF', (pem) => Buffer.from(`\ufeff${pem.replaceAll('\n', '\r\n')}`, 'utf16le')],
  [
    'after an unrelated block',
    (pem) => `-----BEGIN X9.42 DH PARAMETERS-----\nAAAA\n-----END X9.42 DH PARAMETERS-----\n${pem}`,
  ],
  ['after a Latin-1 comment', (pem) => Buffer.from(`friendlyName: Zürich\n${pem}`, 'latin1')],
])('mutual TLS works with PEM content that is %s', (_form, save) =>
  expectMutualTls({
    caFile: saved(save(sibling.cert.trimEnd() + issuing.cert)),
    certFile: saved(save(member.cert)),
    keyFile: saved(save(member.key)),
  }),
);

const encrypted = (type: 'pkcs8' | 'sec1'): string | Buffer =>
  createPrivateKey(member.key).export({ type, format: 'pem', cipher: 'aes-256-cbc', passphrase: 'secret' });

it.each<[fault: string, file: keyof Files, content: () => string | Buffer, cause: string]>([
  ['an encrypted PKCS #8 key', 'keyFile', () => encrypted('pkcs8'), 'is encrypted with a passphrase'],
  ['an encrypted SEC 1 key', 'keyFile', () => encrypted('sec1'), 'is encrypted with a passphrase'],
  ['a certificate in place of the key', 'keyFile', () => member.cert, 'holds no private key in PEM, only CERTIFICATE'],
  ['a DER certificate', 'certFile', () => new X509Certificate(member.cert).raw, 'it is in DER or PKCS #12'],
  ['a truncated first certificate', 'caFile', () => root.cert.slice(0, 200) + issuing.cert, 'block 1 has no END line'],
  ['a truncated BEGIN line', 'caFile', () => `${root.cert}-----BEGIN CERT`, 'block 2 has no END line'],
  ['escaped line breaks', 'caFile', () => issuing.cert.replaceAll('\n', '\\n'), 'which is not base64'],
  ['a lost line', 'caFile', () => root.cert + issuing.cert.replace(/\n.{64}/, ''), 'certificate 2 cannot be parsed'],
  ['an empty file', 'caFile', () => '', 'holds no certificate in PEM'],
])('TLS setup rejects %s, and reports the file and the cause', async (_fault, file, content, cause) => {
  const tls = { ...goodFiles(), [file]: saved(content()) };
  for (const start of [() => serve(tls), () => new TlsMaterial(tls, silentLogger).read()]) {
    const { message } = await start().then(
      () => expect.unreachable('the file was accepted'),
      (error: Error) => error,
    );
    expect(message).toContain(tls[file]);
    expect(message).toContain(cause);
  }
});

it('the client parses its TLS files again only when their content has changed', async () => {
  const tls = { caFile: saved(readFileSync(issuing.certFile)) };
  const material = new TlsMaterial(tls, silentLogger);
  const first = await material.read();
  expect(await new TlsMaterial(tls, silentLogger).read()).toBe(first);
  writeFileSync(tls.caFile, readFileSync(sibling.certFile));
  expect(await material.read()).not.toBe(first);
});
