/** Backups through stdout, pipes and gzip, and the errors for other formats. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gunzipSync, gzipSync } from 'node:zlib';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { createConfig } from '../../../server/config/config.ts';
import type { RunningServer } from '../../../server/host/running-server.ts';
import { startServer } from '../../../server/server.ts';
import { backUp, runRestore } from '../../integration/restoring.ts';
import { runCtl } from '../fake-host.ts';
import { ANY_PORTS } from '../../harness/ports.ts';

const folder = mkdtempSync(join(tmpdir(), 'quorate-backup-'));
const pipe = join(folder, 'pipe');
let server: RunningServer;
let backup: Buffer;

beforeAll(async () => {
  server = await startServer(createConfig({ 'data-dir': join(folder, 'member'), ...ANY_PORTS }));
  backup = await backUp(server);
  execFileSync('mkfifo', [pipe]);
});
afterAll(async () => {
  await server.stop();
  rmSync(folder, { recursive: true });
});

const ctl = (...args: readonly string[]) =>
  runCtl(['backup', ...args], {
    environment: { QUORATE_ENDPOINTS: server.clientUrls.join(), XDG_CONFIG_HOME: folder },
  });

it('quoratectl backup save writes to stdout, a pipe or a gzip file, and backup check reads each', async () => {
  const { bytes } = await ctl('save', '-');
  const [piped, saved] = await Promise.all([readFile(pipe), ctl('save', pipe)]);
  expect(saved.code).toBe(0);
  await ctl('save', join(folder, 'b.gz'));
  const compressed = readFileSync(join(folder, 'b.gz'));
  for (const content of [bytes, piped, compressed, gunzipSync(compressed)]) {
    const [checked] = await Promise.all([ctl('check', pipe), writeFile(pipe, content)]);
    expect(checked).toMatchObject({ code: 0, errors: '' });
  }
});

it('quoratectl backup save writes a file with mode 0600, also after a leftover .part', async () => {
  const file = join(folder, 'private.db');
  writeFileSync(`${file}.part`, 'leftover', { mode: 0o644 });
  expect((await ctl('save', file)).code).toBe(0);
  expect(statSync(file).mode & 0o777).toBe(0o600);
});

it('quorate restore reads gzip from a pipe', async () => {
  const restoring = runRestore(pipe, '--data-dir', join(folder, 'piped'));
  await writeFile(pipe, gzipSync(backup));
  expect(await restoring).toMatchObject({ reason: 'stopped', error: '' });
});

it.each<[string, () => Buffer]>([
  ['a zip archive', () => Buffer.from('PK\x03\x04')],
  ['a tar archive', () => gzipSync(execFileSync('tar', ['-cf', '-', '-C', folder, 'pipe']))],
  ['compressed with zstd', () => Buffer.from('28b52ffd', 'hex')],
  ['compressed with xz', () => Buffer.from('fd377a585a00', 'hex')],
  ['compressed with bzip2', () => Buffer.from('BZh9')],
  ['member/snap/db', () => backup.subarray(0, -32)],
  ['truncated', () => backup.subarray(0, 8_192)],
  ['unexpected end of file', () => gzipSync(backup).subarray(0, -20)],
])(
  'backup check and restore reject an unusable file, name the cause ("%s"), and create no files',
  async (cause, content) => {
    const file = join(folder, 'other');
    writeFileSync(file, content());
    const before = readdirSync(folder);
    expect(await ctl('check', file)).toMatchObject({ code: 1, errors: expect.stringContaining(cause) });
    const result = await runRestore(file, '--data-dir', join(folder, 'untouched'));
    expect(result).toMatchObject({ reason: 'badBackup', error: expect.stringContaining(cause) });
    expect(readdirSync(folder)).toEqual(before);
  },
);
