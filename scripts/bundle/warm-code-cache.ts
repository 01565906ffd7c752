/** Has the joined commands run once, so that they keep what V8 compiles of them. A package without it works, and starts slower. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';
import { build } from 'esbuild';

const root = join(import.meta.dirname, '../..');
const START_MS_MAX = 30_000;

export async function compileCommands(server: string, client: string): Promise<void> {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-package-'));
  try {
    await runIn(folder, join(root, server), join(root, client));
  } catch (error) {
    console.warn('the commands will start slower, because they could not run here:', error);
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}

async function runIn(folder: string, server: string, client: string): Promise<void> {
  const keepCode = join(folder, 'keep-code.cjs');
  const entryPoints = [join(import.meta.dirname, 'write-code-cache.ts')];
  await build({ entryPoints, outfile: keepCode, bundle: true, format: 'cjs', platform: 'node' });
  // Whoever installs the package may have settings for a cluster that is in use.
  const env = { PATH: process.env['PATH'], HOME: folder };
  const anyPort = 'http://127.0.0.1:0';
  const flags = ['--data-dir', join(folder, 'data'), '--listen-client-urls', anyPort, '--listen-peer-urls', anyPort];
  const member = spawn(process.execPath, ['--require', keepCode, server, ...flags], {
    env,
    stdio: ['ignore', 'ignore', 'pipe'],
    timeout: START_MS_MAX,
  });
  const ended = once(member, 'exit');
  try {
    const asking = ['--require', keepCode, client, 'ls', '--endpoints', await addressIn(member.stderr)];
    await promisify(execFile)(process.execPath, asking, { env, timeout: START_MS_MAX });
    member.kill();
    await ended;
  } finally {
    member.kill('SIGKILL');
  }
}

/** Where a member serves its clients, by its log. */
async function addressIn(log: NodeJS.ReadableStream): Promise<string> {
  const lines: string[] = [];
  for await (const line of createInterface({ input: log })) {
    const address = /"clientUrls":\["http:\/\/([^"]+)"\]/.exec(line)?.[1];
    if (address !== undefined) return address;
    lines.push(line);
  }
  throw new Error(`the member ended:\n${lines.join('\n')}`);
}
