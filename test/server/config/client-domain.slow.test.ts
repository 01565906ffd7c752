/** Tests the client URL that a member publishes with `--advertise-client-domain`. */
import { copyFileSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, expect, it } from 'vitest';
import { createConfig } from '../../../server/config/config.ts';
import type { RunningServer } from '../../../server/host/running-server.ts';
import { silentLogger } from '../../../server/lib/logger.ts';
import { startServer } from '../../../server/server.ts';
import { Authority } from '../../harness/certificates.ts';
import { freePort } from '../../harness/ports.ts';
import { callMember, memberList } from '../../integration/members-client.ts';

const DOMAIN = { 'advertise-client-domain': 'shop.svc.cluster.local' };
const folder = mkdtempSync(join(tmpdir(), 'quorate-client-domain-'));
let server: RunningServer | undefined;
let warnings: string[] = [];
afterEach(() => server?.stop());
afterAll(() => rmSync(folder, { recursive: true }));

/** Starts or restarts a single pod. Its first client URL has `scheme`, and the second is for `expectPublished`. */
async function start(dataDir: string, scheme: string, options: object): Promise<number> {
  await server?.stop();
  warnings = [];
  const port = await freePort();
  const config = createConfig({
    name: 'q-0',
    'data-dir': join(folder, dataDir),
    'peer-service': 'localhost',
    'bootstrap-size': 1,
    'heartbeat-interval': 50,
    'election-timeout': 500,
    'listen-client-urls': `${scheme}://127.0.0.1:${port},http://127.0.0.1:0`,
    'listen-peer-urls': `http://127.0.0.1:${await freePort()}`,
    ...options,
  });
  // Bootstrap would otherwise resolve and dial the names of further pods.
  const alone = { ...config, laterPeerUrls: [] };
  server = await startServer(alone, { logger: { ...silentLogger, warn: (text) => void warnings.push(text) } });
  return port;
}

async function expectPublished(url: string): Promise<void> {
  const target = { clientUrls: server?.clientUrls.slice(1) ?? [] };
  const published = async () => (await callMember(target, memberList, { linearizable: false })).members[0]?.clientURLs;
  await expect.poll(published, { timeout: 20_000 }).toEqual([url]);
}

it('--advertise-client-domain appends a domain to the advertised host, unless --advertise-client-urls is set', {
  tags: 'expensive',
  timeout: 60_000,
}, async () => {
  await expectPublished(`http://q-0.localhost:${await start('plain', 'http', {})}`);
  await expectPublished(`http://q-0.localhost.shop.svc.cluster.local:${await start('plain', 'http', DOMAIN)}`);
  await start('plain', 'http', { ...DOMAIN, 'advertise-client-urls': 'http://q.example:1' });
  await expectPublished('http://q.example:1');
  expect(warnings).toContainEqual(expect.stringContaining('--advertise-client-domain is ignored'));
});

it('a member appends --advertise-client-domain to its advertised host only once its certificate covers that name', {
  tags: 'expensive',
  timeout: 60_000,
}, async () => {
  const authority = new Authority();
  const { certFile, keyFile } = authority.issue('short', { san: 'DNS:q,DNS:*.localhost' });
  const port = await start('secure', 'https', { ...DOMAIN, 'cert-file': certFile, 'key-file': keyFile });
  await expectPublished(`https://q-0.localhost:${port}`);
  expect(warnings).toContainEqual(expect.stringContaining('advertising the short name'));

  const renewed = authority.issue('qualified', { san: 'DNS:*.localhost.shop.svc.cluster.local' });
  copyFileSync(renewed.certFile, certFile);
  copyFileSync(renewed.keyFile, keyFile);
  await expectPublished(`https://q-0.localhost.shop.svc.cluster.local:${port}`);
});
