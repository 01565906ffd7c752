/** Tests starting a member in a data directory of etcd. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { connect } from '../../../client/index.ts';
import { createConfig } from '../../../server/config/config.ts';
import { silentLogger } from '../../../server/lib/logger.ts';
import { startServer } from '../../../server/server.ts';
import { backUp, runRestore } from '../../integration/restoring.ts';
import { ANY_PORTS } from '../../harness/ports.ts';

const WAL = 'member/wal/0000000000000000-0000000000000000.wal';
const root = mkdtempSync(join(tmpdir(), 'quorate-etcd-data-'));
afterAll(() => rmSync(root, { recursive: true }));

function directoryWith(file: string, content: Buffer | string = ''): string {
  const directory = mkdtempSync(join(root, "etcd's data "));
  mkdirSync(dirname(join(directory, file)), { recursive: true });
  writeFileSync(join(directory, file), content);
  return directory;
}

function start(dataDir: string, logger = silentLogger) {
  return startServer(createConfig({ 'data-dir': dataDir, ...ANY_PORTS }), { logger });
}

it.each([
  ['member/snap/db', '.'],
  ['member/snap/db', 'member'],
  [WAL, '.'],
  [WAL, 'member'],
  [WAL, 'member/wal'],
])(
  "a member refuses to start on etcd's data files, and changes nothing (etcd file: %s, --data-dir: %s)",
  async (file, folder) => {
    const dataDir = join(directoryWith(file), folder);
    const contents = (): unknown => [readdirSync(dataDir, { recursive: true }), statSync(dataDir).mode];
    const before = contents();
    const message = expect.stringContaining('quorate restore etcd-snapshot.db');
    await expect(start(dataDir)).rejects.toMatchObject({ reason: 'badDataDir', message });
    expect(contents()).toEqual(before);
  },
);

it('the startup error for an etcd data directory suggests a restore command that migrates the data', {
  tags: 'expensive',
}, async () => {
  const source = await start(join(root, 'source'));
  const writer = await connect(source);
  const { revision } = await writer.kv.put('old', 'data');
  await writer.close();
  const dataDir = directoryWith('member/snap/db', (await backUp(source)).subarray(0, -32));
  await source.stop();

  const refusal = await start(dataDir).then(String, String);
  const [, words] = /quorate restore (.*--skip-hash-check.*)/.exec(refusal) ?? [];
  const args = execFileSync('sh', ['-c', `printf '%s\\n' ${words}`], { encoding: 'utf8' });
  expect(await runRestore(...args.trimEnd().split('\n'))).toMatchObject({ reason: 'stopped' });

  const warnings: string[] = [];
  const server = await start(dataDir, { ...silentLogger, warn: (text) => void warnings.push(text) });
  const reader = await connect(server);
  expect((await reader.kv.get('old'))?.modRevision).toBe(revision);
  expect(warnings).toContainEqual(expect.stringContaining('also holds files of etcd'));
  await reader.close();
  await server.stop();
});
