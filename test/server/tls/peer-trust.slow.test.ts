/** Whether the peer port accepts the certificates of clients, and the warning if it does. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Client, credentials } from '@grpc/grpc-js';
import { DiagnosisDefinition } from '../../../proto/gen/quorate/v1/diagnosis.ts';
import { describe, expect, it, onTestFinished } from 'vitest';
import { createConfig } from '../../../server/config/config.ts';
import { type Logger, silentLogger } from '../../../server/lib/logger.ts';
import { startServer } from '../../../server/server.ts';
import { openCertificates, type PortCertificates } from '../../../server/wiring/certificates.ts';
import { runCtl } from '../../ctl/fake-host.ts';
import { Authority, type IssueOptions } from '../../harness/certificates.ts';
import { freePorts } from '../../harness/ports.ts';
import { callOn } from '../rpc/call-on.ts';

const loggerTo = (logged: string[]): Logger => ({ ...silentLogger, warn: (text) => void logged.push(text) });

describe('the commands of the TLS page', () => {
  const page = readFileSync(join(import.meta.dirname, '../../../docs/operations/security.md'), 'utf8');
  const [certificates = '', members = ''] = [...page.matchAll(/```sh\n([^`]*)/g)].map(([, script]) => script);

  /** Starts the members with the flags of `script`, in this process and on free ports. */
  async function observe(script: string): Promise<Record<'alice' | 'm2' | 'log' | 'doctor', string>> {
    const folder = mkdtempSync(join(tmpdir(), 'quorate-tls-page-'));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    const firstPort = await freePorts(6);
    const ports = ['2379', '2380', '22379', '22380', '32379', '32380'];
    const commands = `quorate() { echo "$@"; }\n${certificates}${script}`;
    const lines = execFileSync('bash', ['-ec', commands], { cwd: folder, encoding: 'utf8', stdio: 'pipe' })
      .replaceAll(/(?<=:)\d+/g, (port) => String(firstPort + ports.indexOf(port)))
      .replaceAll(/(?<=-file )\S+/g, (file) => join(folder, file));
    const logged: string[] = [];
    const start = async (line: string): Promise<void> => {
      const flags = Object.fromEntries([...line.matchAll(/--(\S+) (\S+)/g)].map(([, name, value]) => [name, value]));
      const server = await startServer(createConfig({ ...flags, 'data-dir': ':memory:' }), {
        logger: loggerTo(logged),
      });
      onTestFinished(() => server.stop());
    };
    await Promise.all(lines.trim().split('\n').map(start));

    // The peer port lacks this method, so an accepted connection gets UNIMPLEMENTED.
    const callPeerPort = (name: string): Promise<string> => {
      const [ca, key, cert] = ['ca.pem', `${name}.key`, `${name}.pem`].map((file) => readFileSync(join(folder, file)));
      const options = { 'grpc.ssl_target_name_override': 'localhost' };
      const client = new Client(`127.0.0.1:${firstPort + 1}`, credentials.createSsl(ca, key, cert), options);
      return callOn(client, DiagnosisDefinition, DiagnosisDefinition.methods.look, {})
        .then(() => '', String)
        .finally(() => client.close());
    };
    const environment = {
      QUORATE_ENDPOINTS: `https://127.0.0.1:${firstPort}`,
      QUORATE_CACERT: join(folder, 'ca.pem'),
      QUORATE_CERT: join(folder, 'alice.pem'),
      QUORATE_KEY: join(folder, 'alice.key'),
    };
    const { output: doctor } = await runCtl(['doctor'], { environment });
    return { alice: await callPeerPort('alice'), m2: await callPeerPort('m2'), log: logged.join('\n'), doctor };
  }

  it("start members that refuse a client's certificate on the peer port", async () => {
    const { alice, m2, log, doctor } = await observe(members);
    expect(alice).toContain('has the common name "alice", which is not allowed here');
    expect(m2).toContain('UNIMPLEMENTED');
    expect(log + doctor).not.toContain('--peer-cert-allowed-cn');
  });

  it('refuse it without the allowed names too, and name that flag in the log and in doctor', {
    tags: 'expensive',
  }, async () => {
    const { alice, m2, log, doctor } = await observe(members.replace(/--peer-cert-allowed-cn \S+/, ''));
    expect(alice).toContain('the client certificate lacks a DNS or IP subject alternative name');
    expect(m2).toContain('UNIMPLEMENTED');
    for (const text of [log, doctor]) expect(text).toContain('set --peer-cert-allowed-cn');
  });
});

describe('the warning about the peer port', () => {
  const [root, namesake] = [new Authority('root'), new Authority('root')];
  const [left, right] = [new Authority('left', 365, root), new Authority('right', 365, root)];
  const { certFile, keyFile } = root.issue('member');

  async function open(flags: object, logger = silentLogger): Promise<PortCertificates> {
    const config = createConfig({
      'listen-client-urls': 'https://127.0.0.1:1',
      'listen-peer-urls': 'https://127.0.0.1:2',
      'cert-file': certFile,
      'key-file': keyFile,
      'peer-cert-file': certFile,
      'peer-key-file': keyFile,
      ...flags,
    });
    const ports = await openCertificates(config, logger);
    onTestFinished(() => ports.close());
    return ports;
  }
  const trust = (client?: Authority, peer?: Authority): object => ({
    'trusted-ca-file': client?.certFile ?? '',
    'peer-trusted-ca-file': peer?.certFile ?? '',
  });

  it.each([
    ['one CA', 1, trust(root, root)],
    ['a client CA below the peer CA', 1, trust(left, root)],
    ['a peer port without a CA', 1, trust(root)],
    ['two CAs with one name', 0, trust(root, namesake)],
    ['two intermediate CAs', 0, trust(left, right)],
    ['a peer CA below the client CA', 0, trust(root, right)],
    ['allowed host names', 0, { ...trust(root, root), 'peer-cert-allowed-hostname': 'localhost' }],
    ['clients without certificates', 0, trust(undefined, root)],
  ])('with %s appears %i times', async (_, count, flags) => {
    expect((await open(flags)).advisories()).toHaveLength(count);
  });

  it('appears when a reloaded CA file gains the client CA', { tags: 'expensive' }, async () => {
    const peers = new Authority('peers');
    const logged: string[] = [];
    const ports = await open(trust(root, peers), loggerTo(logged));
    writeFileSync(peers.certFile, peers.cert + root.cert);
    await new Promise<void>((resolve) => ports.peer?.onChange(resolve));
    expect(logged).toEqual([expect.stringContaining('--peer-cert-allowed-cn')]);
    expect(ports.peer?.requiresHostCertificate).toBe(true);
  });

  it.each<[name: string, options: IssueOptions, problem: string]>([
    ['is only for clients', { usage: 'clientAuth' }, 'lacks the extended key usage serverAuth'],
    ['names no host', { san: 'URI:spiffe://a/DNS:b,email:a@b.test' }, 'lacks a DNS or IP subject alternative name'],
  ])('becomes a refusal to start if the own certificate %s', async (_, options, problem) => {
    const own = root.issue('own', options);
    for (const prefix of ['peer', 'peer-client']) {
      const files = { [`${prefix}-cert-file`]: own.certFile, [`${prefix}-key-file`]: own.keyFile };
      const refusal = new RegExp(`own.pem: ${problem}.* --${prefix}-cert-file, set --peer-cert-allowed-cn`);
      await expect(open({ ...trust(root, root), ...files })).rejects.toThrow(refusal);
      for (const wayOut of [{ ...trust(root, root), 'peer-cert-allowed-cn': 'own' }, trust(namesake, root)])
        expect((await open({ ...wayOut, ...files })).advisories()).toEqual([]);
    }
  });

  it('is joined by a warning for doctor when a rotation installs such a certificate', {
    tags: 'expensive',
  }, async () => {
    const own = root.issue('rotated');
    const files = { 'peer-client-cert-file': own.certFile, 'peer-client-key-file': own.keyFile };
    const { peer } = await open({ ...trust(root, root), ...files });
    peer?.advertise('peer', ['https://127.0.0.1:2']);
    expect(peer?.warnings).toEqual([]);
    root.issue('rotated', { usage: 'clientAuth' });
    await expect.poll(() => peer?.warnings).toEqual([expect.stringContaining('peers reject it on new connections')]);
  });
});
