/** Tests a member whose data is not in its data directory. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { connect } from '../../../client/index.js';
import { createConfig } from '../../../server/config/config.js';
import { type Logger, silentLogger } from '../../../server/lib/logger.js';
import { startServer } from '../../../server/server.js';
import { ANY_PORTS } from '../../harness/ports.js';

let root = '';
beforeEach(() => void (root = mkdtempSync(join(tmpdir(), 'quorate-missing-data-'))));
afterEach(() => rmSync(root, { recursive: true, force: true }));

const start = (folder: string, logger = silentLogger) =>
  startServer(createConfig({ 'data-dir': join(root, folder), ...ANY_PORTS }), { logger });

/** Blocks the event loop, so the member starts no file operation meanwhile. */
function deleteData(): void {
  const remove = () => rmSync(join(root, 'data'), { recursive: true });
  try {
    remove();
  } catch (error) {
    // An operation on `revision-times` was already in the thread pool, and has added a directory entry.
    if (Object(error).code !== 'ENOTEMPTY') throw error;
    remove();
  }
}

async function warningsOfStart(folder: string): Promise<readonly unknown[]> {
  const found: unknown[] = [];
  const warn: Logger['warn'] = (message, fields) => void (message.includes('--data-dir') && found.push(fields));
  await (await start(folder, { ...silentLogger, warn })).stop();
  return found;
}

it.each([
  ['volume/data', 'volume'],
  ['volume', 'volume/data'],
])('a member with data in %s warns when it starts empty in %s', async (used, given) => {
  expect(await warningsOfStart(used)).toEqual([]);
  expect(await warningsOfStart(given)).toMatchObject([{ found: [join(root, used)] }]);
  expect(await warningsOfStart(used)).toEqual([]);
});

it('members in sibling directories do not warn', async () => {
  expect([await warningsOfStart('m1'), await warningsOfStart('m2')]).toEqual([[], []]);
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
