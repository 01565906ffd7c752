/** Unpacks both packages outside the checkout, beside only their declared dependencies, and runs them. */
import { execFile } from 'node:child_process';
import { mkdir, mkdtemp, readFile, rm, symlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { build } from 'esbuild';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { pack, packClient, unpackPackage } from '../harness/package.ts';

const run = promisify(execFile);
const root = resolve(import.meta.dirname, '../..');
const { version } = JSON.parse(await readFile(join(root, 'package.json'), 'utf8'));
const project = await mkdtemp(join(tmpdir(), 'quorate-packed-'));
const modules = join(project, 'node_modules');

const node = async (...args: readonly string[]): Promise<string> =>
  (await run(process.execPath, args, { cwd: project })).stdout.trim();

beforeAll(async () => {
  await unpackPackage(await pack(project), project);
  const client = join(modules, '@quorate/client');
  await mkdir(client, { recursive: true });
  await run('tar', ['-xzf', await packClient(project), '-C', client, '--strip-components=1']);
  for (const peer of ['@nestjs', '@opentelemetry', '@types', 'fastify'])
    await symlink(join(root, 'node_modules', peer), join(modules, peer));
});
afterAll(() => rm(project, { recursive: true, force: true }));

describe('the installed packages', () => {
  it.each([
    ['quorate/dist/server/quorate.cjs', '--version'],
    ['quorate/dist/ctl/quoratectl.cjs', 'version'],
  ])('%s prints the version of its package', async (command, argument) => {
    expect(await node(join(modules, command), argument)).toContain(version);
  });

  it('quoratectl reads a key that @quorate/client wrote to quorate/server', async () => {
    const program = `
      import { execFile } from 'node:child_process';
      import { promisify } from 'node:util';
      import { connect } from '@quorate/client';
      import { createConfig, startServer } from 'quorate/server';
      const url = 'unix://' + process.cwd() + '/client.sock';
      const server = await startServer(
        createConfig({ 'data-dir': 'data', 'listen-client-urls': url, 'listen-peer-urls': 'http://127.0.0.1:0' }),
      );
      const client = await connect(url);
      await client.kv.put('key', 'stored');
      const args = ['node_modules/quorate/dist/ctl/quoratectl.cjs', 'get', 'key', '--endpoints', url];
      console.log((await promisify(execFile)(process.execPath, args)).stdout);
      await client.close();
      await server.stop();`;
    expect(await node('--input-type=module', '--eval', program)).toBe('stored');
  });

  it('quoratectl runs the server of its own package for a restore', async () => {
    const help = await node('node_modules/quorate/dist/ctl/quoratectl.cjs', 'backup', 'restore', '--help');
    expect(help).toContain('quorate restore');
  });

  it.each(['dist', 'dist/cjs'])(
    'the server build in quorate/%s loads the static files of the web console',
    async (folder) => {
      const file = `./node_modules/quorate/${folder}/server/http/console/console-files.js`;
      const program = `import('${file}').then(async (m) => console.log((await (m.default ?? m).loadConsole()).files.has('main.js')))`;
      expect(await node('--eval', program)).toBe('true');
    },
  );
});

it.each(['quorate', '@quorate/client'])(
  '%s keeps the lease keepalive worker from being removed by tree shaking',
  async (name) => {
    const { outputFiles } = await build({
      stdin: { contents: `import '${name}/renewer';`, resolveDir: project },
      bundle: true,
      write: false,
      platform: 'node',
      format: 'esm',
      external: ['@grpc/grpc-js'],
    });
    expect(outputFiles[0]?.text).toContain('workerData');
  },
);

it('quorate does not export the messages of the log, the disk and the peers', async () => {
  const program = `import('quorate/proto/quorate/internal/command').catch(({ code }) => console.log(code))`;
  expect(await node('--eval', program)).toBe('ERR_PACKAGE_PATH_NOT_EXPORTED');
});
