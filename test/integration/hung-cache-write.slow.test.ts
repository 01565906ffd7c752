import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { createConfig } from '../../server/config/config.ts';
import { startServer } from '../../server/server.ts';
import { OwnFile } from '../../server/storage/data-dir/own-file.ts';
import { ANY_PORTS } from '../harness/ports.ts';

it('a member stops although the write of its revision times hangs', { tags: 'expensive' }, async () => {
  const dataDir = await mkdtemp(join(tmpdir(), 'quorate-hung-write-'));
  const replace = vi.spyOn(OwnFile.prototype, 'replace').mockReturnValue(new Promise(() => undefined));
  onTestFinished(async () => {
    replace.mockRestore();
    await rm(dataDir, { recursive: true });
  });
  const server = await startServer(createConfig({ 'data-dir': dataDir, ...ANY_PORTS }));
  await expect.poll(() => replace.mock.contexts).toContainEqual({ path: expect.stringContaining('revision-times') });
  await server.stop();
  expect(await server.done).toBe('stopped');
});
