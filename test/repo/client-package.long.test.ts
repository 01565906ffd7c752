/** Installs `@quorate/client` with npm: alone, and beside `quorate` as a development dependency. */
import { execFile } from 'node:child_process';
import { copyFile, glob, lstat, mkdir, mkdtemp, readdir, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { parseAst } from 'rollup/parseAst';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { useMembers } from '../harness/etcd.ts';
import { compilerOf, npmEnvironment, pack, packClient, preferNpmCache } from '../harness/package.ts';

const run = promisify(execFile);
const root = resolve(import.meta.dirname, '../..');
const scratch = await mkdtemp(join(tmpdir(), 'quorate-client-'));
const alone = join(scratch, 'alone');
const both = join(scratch, 'both');
const etcd3 = join(scratch, 'etcd3');

async function install(project: string, manifest: object): Promise<void> {
  await mkdir(project);
  await writeFile(join(project, 'package.json'), JSON.stringify(manifest));
  await run('npm', ['install', '--no-audit'], { cwd: project, env: { ...npmEnvironment(), ...preferNpmCache } });
}

/** Runs a command in a project and returns all its output, also if it fails. */
async function outputOf(cwd: string, command: string, ...args: readonly string[]): Promise<string> {
  const { stdout, stderr } = await run(command, args, { cwd }).catch(
    (error: { stdout: string; stderr: string }) => error,
  );
  return stdout + stderr;
}

/** Returns the installed files, their total size, and the space that they take in blocks of 4 KiB. */
async function measure(project: string): Promise<{ files: string[]; bytes: number; diskBytes: number }> {
  const files = await readdir(join(project, 'node_modules'), { recursive: true });
  const found = await Promise.all(files.map((file) => lstat(join(project, 'node_modules', file))));
  const sizes = found.map((entry) => (entry.isFile() ? entry.size : 1));
  const sum = (unit: number): number => sizes.reduce((total, size) => total + Math.ceil(size / unit) * unit, 0);
  return { files, bytes: sum(1), diskBytes: sum(4_096) };
}

/** Later releases of NestJS and of Fastify's `light-my-request` need `require` of ES modules. */
const COMMONJS_FRAMEWORKS = {
  '@nestjs/common': '11.2.14',
  '@nestjs/core': '11.2.14',
  fastify: '5.12.10',
  'light-my-request': '6.6.0',
  'reflect-metadata': '0.2.2',
  rxjs: '7.8.2',
};

beforeAll(async () => {
  const dependencies = { '@quorate/client': await packClient(scratch) };
  const devDependencies = { quorate: await pack(scratch), ...COMMONJS_FRAMEWORKS };
  await Promise.all([
    install(alone, { dependencies }),
    install(both, { dependencies, devDependencies }),
    install(etcd3, { dependencies: { etcd3: '1.1.2' } }),
  ]);
  await symlink(join(root, 'node_modules/node-cron'), join(both, 'node_modules/node-cron'));
}, 600_000);
afterAll(() => rm(scratch, { recursive: true, force: true }));

describe('@quorate/client alone', () => {
  const cluster = useMembers('quorate', 1);

  it('installs no native addon, and at most 1.5 times the size of etcd3', async () => {
    const [ours, theirs] = await Promise.all([measure(alone), measure(etcd3)]);
    console.log(`${ours.bytes} bytes, ${ours.diskBytes} on disk; etcd3: ${theirs.bytes}, ${theirs.diskBytes} on disk`);
    expect(ours.files.filter((file) => /\.node$|binding\.gyp$/.test(file))).toEqual([]);
    expect(ours.bytes / theirs.bytes).toBeLessThanOrEqual(1.5);
    expect(ours.diskBytes / theirs.diskBytes).toBeLessThanOrEqual(1.5);
  });

  it('has the same code as the full package, including the indentation of its SQL', async () => {
    const installed = join(alone, 'node_modules/@quorate/client/dist');
    const files = await Array.fromAsync(glob('{cjs/,}client/**/*.js', { cwd: installed }));
    const treeOf = async (path: string): Promise<string> =>
      JSON.stringify(parseAst(await readFile(path, 'utf8')), (key, value) => {
        if (key === 'start' || key === 'end') return undefined;
        // The client package has its own copy of this module.
        if (typeof value === 'string' && /protobuf\/wire/.test(value)) return 'wire';
        return typeof value === 'bigint' ? String(value) : value;
      });
    const changed: string[] = [];
    for (const file of files)
      if ((await treeOf(join(installed, file))) !== (await treeOf(join(root, 'dist', file)))) changed.push(file);
    expect(files.length).toBeGreaterThan(0);
    expect(changed).toEqual([]);
  });

  it.each(['import', 'require'])('holds a lock and makes admin calls when loaded with %s', async (load) => {
    const program = `(async () => {
      const { connect } = await ${load}('@quorate/client');
      const { LeaseDefinition } = await ${load}('@quorate/client/proto/etcd/lease');
      const client = await connect('${cluster().endpoints[0]}', { leaseRenewer: 'worker' });
      await client.mutex('lock').acquire();
      const { response } = await client.admin.rpc.read(LeaseDefinition, 'leaseLeases', {});
      console.log(response.leases.length, (await client.admin.members.list()).length);
      await client.close();
    })()`;
    expect(await outputOf(alone, process.execPath, '--no-experimental-require-module', '-e', program)).toBe('1 1\n');
  });
});

describe('@quorate/client with quorate/testing', () => {
  it.each([
    { file: 'app.mts', version: 7 },
    { file: 'app.cts', version: 6 },
  ] as const)('compiles $file with TypeScript $version, and passes its tests', async ({ file, version }) => {
    await copyFile(join(root, 'test/testdata/client-app.ts'), join(both, file));
    const flags = '--strict --skipLibCheck --experimentalDecorators --types node --module nodenext --target es2023';
    expect.soft(await outputOf(both, await compilerOf(version), ...flags.split(' '), file)).toBe('');
    const compiled = file.replace(/ts$/, 'js');
    expect(
      await outputOf(both, process.execPath, '--no-experimental-require-module', '--disable-warning=DEP0205', compiled),
    ).toBe('passed\n');
  });
});

it('declares the same Fastify properties in both packages and module formats, without skipLibCheck', async () => {
  const files = ['plugin.mts', 'plugin.cts'];
  for (const file of files)
    await writeFile(join(both, file), "import 'quorate/fastify'; import '@quorate/client/fastify';");
  const flags = '--noEmit --strict --types node --module nodenext'.split(' ');
  expect(await outputOf(both, join(root, 'node_modules/.bin/tsc'), ...flags, ...files)).toBe('');
});
