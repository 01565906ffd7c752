/** Tests a member whose data is not in its data directory. */
import { existsSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { connect } from '../../../client/index.ts';
import { createConfig } from '../../../server/config/config.ts';
import { silentLogger } from '../../../server/lib/logger.ts';
import { startServer } from '../../../server/server.ts';
import { ANY_PORTS } from '../../harness/ports.ts';

let root = '';
beforeEach(() => void (root = mkdtempSync(join(tmpdir(), 'quorate-missing-data-'))));
afterEach(() => rmSync(root, { recursive: true, force: true }));

const start = (folder: string) => startServer(createConfig({ 'data-dir': join(root, folder), ...ANY_PORTS }));

/** Blocks the event loop, so the member starts no file operation meanwhile. */
function deleteData(): void {
  const data = join(root, 'data');
  // An operation on `revision-times` may be in the thread pool. If it renames an entry, `rmSync` silently stops halfway.
  while (existsSync(data)) rmSync(data, { recursive: true, maxRetries: 1 });
}

it.each([
  ['volume/data', 'volume'],
  ['volume', 'volume/data'],
])('a member with data in %s refuses to start empty in %s', async (used, given) => {
  await (await start(used)).stop();
  const files = readdirSync(join(root, 'volume'));
  await expect(start(given)).rejects.toMatchObject({
    reason: 'badDataDir',
    message: expect.stringContaining(`one level away does: ${join(root, used)}. `),
  });
  expect(readdirSync(join(root, 'volume'))).toEqual(files);
  await (await start(used)).stop();
});

it('a member whose data directory was deleted stops instead of acknowledging a write', async () => {
  const server = await start('data');
  const client = await connect(server, { logger: silentLogger });
  await client.kv.put('k', 'kept');
  deleteData();
  await expect(client.kv.put('k', 'lost')).rejects.toMatchObject({ name: 'QuorateError' });
  expect(await server.done).toBe('badDataDir');
  await client.close();
});

it('a program can delete the data directory before it closes its client and stops the member', async () => {
  const server = await start('data');
  const client = await connect(server, { logger: silentLogger });
  await client.kv.put('k', 'v');
  deleteData();
  await client.close();
  await expect(server.stop()).resolves.toBeUndefined();
});
