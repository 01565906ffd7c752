/** Corrupts a table file of a running member. The first read of it must fail, and the member must stop. */
import { randomBytes } from 'node:crypto';
import { mkdtemp, open, readdir, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { type Client, connect } from '../../client/index.ts';
import { createConfig } from '../../server/config/config.ts';
import { silentLogger } from '../../server/lib/logger.ts';
import type { RunningServer } from '../../server/host/running-server.ts';
import { startServer } from '../../server/server.ts';
import { ANY_PORTS } from '../harness/ports.ts';

let folder: string;
beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'quorate-damaged-read-'));
});
afterEach(() => rm(folder, { recursive: true }));

/** Flips a bit in every copy of `value` in the table files. */
async function corrupt(value: Buffer): Promise<void> {
  const names = await readdir(folder, { recursive: true });
  let count = 0;
  for (const file of names.filter((name) => name.endsWith('.sst')).map((name) => join(folder, name))) {
    const bytes = await readFile(file);
    // Modify the file in place, because the engine has it open.
    const opened = await open(file, 'r+');
    const part = value.subarray(0, 100);
    for (let at = bytes.indexOf(part); at !== -1; at = bytes.indexOf(part, at + 1)) {
      await opened.write(Buffer.of(bytes.readUInt8(at) ^ 1), 0, 1, at);
      count += 1;
    }
    await opened.close();
  }
  expect(count).toBeGreaterThan(0);
}

it('a member stops as soon as a read finds corrupt data, without waiting for the background integrity check', {
  tags: 'expensive',
}, async () => {
  const config = createConfig({
    'data-dir': folder,
    ...ANY_PORTS,
  });
  const using = async <T>(work: (client: Client, server: RunningServer) => Promise<T>): Promise<T> => {
    const server = await startServer(config, { logger: silentLogger });
    const client = await connect(server);
    try {
      return await work(client, server);
    } finally {
      await client.close();
      await server.stop();
    }
  };
  const value = randomBytes(2_000);
  const former = await using(async ({ kv }) => {
    const { revision } = await kv.put('k', value);
    await kv.put('k', 'another one');
    return revision;
  });
  // The stop has flushed the state to a table file.
  await using(async ({ kv }, { done }) => {
    await corrupt(value);
    const read = kv.get('k', { consistency: { revision: former }, timeout: 5_000 });
    expect(await read.catch((error: unknown) => error)).toBeInstanceOf(Error);
    expect(await Promise.race([done, delay(30_000, 'it runs', { ref: false })])).toBe('badDataDir');
  });
});
