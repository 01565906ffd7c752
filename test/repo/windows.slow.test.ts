/** No test runs on Windows. These tests impose the restrictions of Windows that a member is known to meet. */
import { existsSync, readFileSync, writeSync } from 'node:fs';
import { type FileHandle, mkdtemp, open, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { connect } from '../../client/index.ts';
import { createConfig, startServer } from '../../server/index.ts';
import { ANY_PORTS } from '../harness/ports.ts';

/** Windows refuses to sync a directory, or a file that was opened for reading only. */
async function imitateWindows(): Promise<void> {
  const handle = await open(import.meta.filename);
  await handle.close();
  const prototype: FileHandle = Object.getPrototypeOf(handle);
  const sync = vi.spyOn(prototype, 'sync').mockImplementation(async function (this: FileHandle) {
    // Fails with EBADF without write access.
    writeSync(this.fd, '');
  });
  const platform = vi.spyOn(process, 'platform', 'get').mockReturnValue('win32');
  onTestFinished(() => {
    sync.mockRestore();
    platform.mockRestore();
  });
}

it('a member creates its data directory and restarts on a system without directory fsync, such as Windows', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-windows-'));
  onTestFinished(() => rm(folder, { recursive: true }));
  await imitateWindows();
  const config = createConfig({
    'data-dir': join(folder, 'new', 'data'),
    ...ANY_PORTS,
  });
  for (const version of [1, 2]) {
    const server = await startServer(config);
    const client = await connect(server);
    await client.kv.put('key', 'value');
    expect(await client.kv.get('key')).toMatchObject({ version });
    await client.close();
    await server.stop();
  }
});

it.each(['prepare', 'build', 'start', 'cluster', 'test'])(
  'cmd.exe finds every command of the npm script %s',
  (name) => {
    const script: string = JSON.parse(readFileSync('package.json', 'utf8')).scripts[name];
    const commands = script.split(/&&|\|\|/).map((command) => /[^\s(]+/.exec(command)?.[0]);
    const isFound = (command = ''): boolean =>
      command === 'node' || existsSync(`node_modules/.bin/${command}`) || existsSync(`${command}.cmd`);
    expect(commands.filter((command) => !isFound(command))).toEqual([]);
  },
);
