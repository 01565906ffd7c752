import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../client/index.ts';
import { createConfig } from '../../../server/config/config.ts';
import { silentLogger } from '../../../server/lib/logger.ts';
import { startServer } from '../../../server/server.ts';
import { ANY_PORTS, freePort } from '../../harness/ports.ts';

/** Leaves a data directory as it was right after the initial members agreed to bootstrap. */
function rewind(dataDir: string): void {
  const file = join(dataDir, 'identity.json');
  const identity = JSON.parse(readFileSync(file, 'utf8'));
  rmSync(dataDir, { recursive: true });
  mkdirSync(dataDir);
  writeFileSync(file, JSON.stringify({ ...identity, phase: 'founding' }));
}

it('a new cluster has all features although an initial member has never connected', {
  tags: 'expensive',
  timeout: 60_000,
}, async () => {
  const root = mkdtempSync(join(tmpdir(), 'quorate-late-member-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const urls = [await freePort(), await freePort(), await freePort()].map((port) => `http://127.0.0.1:${port}`);
  const start = (index: number) =>
    startServer(
      createConfig({
        ...ANY_PORTS,
        name: `m${index}`,
        'data-dir': join(root, `m${index}`),
        'listen-peer-urls': urls[index] ?? '',
        'initial-cluster': urls.map((url, place) => `m${place}=${url}`).join(),
      }),
    );
  await Promise.all((await Promise.all([0, 1, 2].map(start))).map((server) => server.stop()));
  for (const name of ['m0', 'm1']) rewind(join(root, name));

  const servers = await Promise.all([start(0), start(1)]);
  for (const server of servers) onTestFinished(() => server.stop());
  const warnings: string[] = [];
  const logger = { ...silentLogger, warn: (text: string) => void warnings.push(text) };
  const client = await connect(servers[0], { logger, timeout: 20_000, connectTimeout: 20_000 });
  onTestFinished(() => client.close());
  await client.lease.grant({ ttl: 10_000, outageGrace: 60_000 });
  expect(warnings.join()).not.toContain('outageGrace');
  await expect(client.kv.add('starts', 1)).resolves.toBeDefined();
});
