import { execFileSync } from 'node:child_process';
import { constants, existsSync } from 'node:fs';
import { mkdtemp, open, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { createConfig } from '../../server/config/config.js';
import { startServer } from '../../server/server.js';

it('a member stops although the write of its revision times hangs', async () => {
  const dataDir = await mkdtemp(join(tmpdir(), 'quorate-hung-write-'));
  const pipe = join(dataDir, 'revision-times.tmp');
  onTestFinished(async () => {
    await (await open(pipe, constants.O_RDONLY | constants.O_NONBLOCK)).close();
    await rm(dataDir, { recursive: true });
  });
  const server = await startServer(
    createConfig({
      'data-dir': dataDir,
      'listen-client-urls': 'http://127.0.0.1:0',
      'listen-peer-urls': 'http://127.0.0.1:0',
    }),
  );
  await expect.poll(() => existsSync(join(dataDir, 'revision-times'))).toBe(true);
  // Opening a FIFO blocks until it has a reader. Its creation fails, and is retried, while a save is in progress.
  await expect.poll(() => execFileSync('mkfifo', [pipe])).toBeDefined();
  await server.stop();
  expect(await server.done).toBe('stopped');
});
