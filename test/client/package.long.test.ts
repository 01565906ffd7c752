/**
 * Tests the published packages: packs them, unpacks them next to their dependencies, and compiles against them with the
 * strictest TypeScript settings.
 */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { compilerOf, pack, packClient } from '../harness/package.ts';
import { isNightly } from '../harness/seed.ts';
import { runnableBlocks } from './doc-blocks.ts';

const run = promisify(execFile);
const root = resolve(import.meta.dirname, '../..');
const bin = (name: string): string => join(root, 'node_modules/.bin', name);
const resolutions = [
  { name: 'NodeNext', options: { module: 'nodenext', moduleResolution: 'nodenext' } },
  { name: 'Bundler', options: { module: 'esnext', moduleResolution: 'bundler' } },
];
/** The legacy `moduleResolution: node`, which ignores `exports`. Older projects use it, but TypeScript 7 lacks it. */
const node10 = { module: 'esnext', moduleResolution: 'node10', ignoreDeprecations: '6.0' };
const compilers = [
  { name: 'TypeScript 7', tsc: await compilerOf(7), resolutions },
  {
    name: 'TypeScript 6',
    tsc: await compilerOf(6),
    // This compiler is slow, so by default it checks only the resolution that TypeScript 7 lacks.
    resolutions: [...(isNightly ? resolutions.slice(0, 1) : []), { name: 'Node10', options: node10 }],
  },
];
const packages = ['quorate', '@quorate/client'];
const archiveOf = (name: string): string => `${name.replace('@', '').replace('/', '-')}-0.12.0.tgz`;

/** Returns a package's transitive run-time dependencies. */
async function dependenciesOf(name: string, seen = new Set<string>()): Promise<ReadonlySet<string>> {
  if (seen.has(name)) return seen;
  seen.add(name);
  const place = name === 'quorate' ? root : join(root, 'node_modules', name);
  const { dependencies = {}, optionalDependencies = {} } = JSON.parse(
    await readFile(join(place, 'package.json'), 'utf8'),
  ) as { dependencies?: Record<string, string>; optionalDependencies?: Record<string, string> };
  // npm installs only the native builds for this platform.
  const installed = Object.keys(optionalDependencies).filter((one) => existsSync(join(root, 'node_modules', one)));
  for (const dependency of [...Object.keys(dependencies), ...installed]) {
    await dependenciesOf(dependency, seen);
  }
  return seen;
}

/** Code that must not compile. The compiler reports each marked line that it accepts. */
const refused = `
  import { type Client, connect, put, type Revision } from '@quorate/client';
  declare const client: Client;
  // @ts-expect-error An option is left out, not undefined.
  void client.watch('k', { initial: undefined });
  // @ts-expect-error A key is text or bytes.
  void client.kv.get(1);
  // @ts-expect-error Not any number is a revision.
  const at: Revision = 1;
  // @ts-expect-error It may not be there.
  void client.kv.get('k').then((kv) => kv.text());
  // @ts-expect-error The result of the put is no key and value.
  void client.txn().then(put('k', 'v')).commit().then((done) => done.ok && done.results[0].text());
  // @ts-expect-error There is no such option.
  void connect('a:1', { retries: 3 });
  export { at };
`;

describe('the npm packages', () => {
  let folder = '';

  beforeAll(async () => {
    folder = await mkdtemp(join(tmpdir(), 'quorate-package-'));
    await pack(folder);
    await packClient(folder);
    for (const name of packages) {
      const target = join(folder, 'node_modules', name);
      await mkdir(target, { recursive: true });
      await run('tar', ['-xzf', join(folder, archiveOf(name)), '-C', target, '--strip-components=1']);
    }
    const others = new Set([
      ...(await dependenciesOf('quorate')),
      '@types/node',
      'undici-types',
      'node-cron',
      '@opentelemetry/api',
    ]);
    for (const name of others) {
      if (packages.includes(name)) continue;
      const target = join(folder, 'node_modules', name);
      await mkdir(dirname(target), { recursive: true });
      await symlink(join(root, 'node_modules', name), target);
    }
  });
  afterAll(() => rm(folder, { recursive: true, force: true }));

  it.each(['quorate', '@quorate/client'])('%s passes the package linters publint and attw', async (name) => {
    const archive = join(folder, archiveOf(name));
    expect((await run(bin('publint'), ['run', archive, '--strict'])).stdout).toContain('All good!');
    // The worker thread's entry point is never loaded with `require`.
    await run(bin('attw'), [archive, '--exclude-entrypoints', 'renewer']);
  });

  it('control: a package with a missing export target fails the linters publint and attw', async () => {
    const broken = join(folder, 'broken');
    await mkdir(broken);
    const manifest = { name: 'broken', version: '0.1.0', type: 'module', license: 'Apache-2.0' };
    const exports = { '.': { types: './index.d.ts', default: './index.js' }, './other': './nothing.js' };
    await writeFile(join(broken, 'package.json'), JSON.stringify({ ...manifest, exports }));
    await writeFile(join(broken, 'index.js'), 'export const one = 1;\n');
    await writeFile(join(broken, 'index.d.ts'), "export { one } from './nothing.js';\n");
    await run('npm', ['pack', '--pack-destination', broken], { cwd: broken });
    const archive = join(broken, 'broken-0.1.0.tgz');
    await expect(run(bin('publint'), ['run', archive, '--strict'])).rejects.toMatchObject({ code: 1 });
    await expect(run(bin('attw'), [archive, '--profile', 'esm-only'])).rejects.toMatchObject({ code: 1 });
  });

  const calls = `
    const error = await connect('127.0.0.1:1', { connectTimeout: 200 }).catch((reason) => reason);
    const unnamed = { name: '', grant: { token: 1, assertHeld() {} } };
    const refusal = await fencedRedis({}, unnamed, []).catch((reason) => reason);
    console.log(isQuorateError(error, 'UNAVAILABLE'), isQuorateError(refusal, 'INVALID_ARGUMENT'));`;

  it.each(['quorate', '@quorate/client'])('%s runs as an ES module', async (name) => {
    const imports = `
      import { connect, isQuorateError } from '${name}';
      import { fencedRedis } from '${name}/fence';`;
    await writeFile(join(folder, 'runs.mjs'), `${imports}${calls}`);
    expect((await run(process.execPath, ['runs.mjs'], { cwd: folder })).stdout).toBe('true true\n');
  });

  // This is the case in Jest, and in Node.js before 20.19.
  it.each(['quorate', '@quorate/client'])('%s runs as CommonJS without require(esm)', async (name) => {
    const imports = `
      const { connect, isQuorateError } = require('${name}');
      const { fencedRedis } = require('${name}/fence');`;
    await writeFile(join(folder, 'runs.cjs'), `${imports}(async () => {${calls}})();`);
    const args = ['--no-experimental-require-module', 'runs.cjs'];
    expect((await run(process.execPath, args, { cwd: folder })).stdout).toBe('true true\n');
  });

  it('accept transaction operations created by another copy of the package', async () => {
    const program = `
      const { startServer } = require('quorate/server');
      const { connect, put } = require('quorate');
      (async () => {
        const others = [await import('quorate'), await import('@quorate/client')];
        const server = await startServer({ dataDir: ':memory:' });
        const client = await connect(server);
        const puts = [put('own', ''), ...others.map((other, place) => other.put('other' + place, ''))];
        const done = await client.txn().then(...puts).commit();
        const copies = new Set([put, ...others.map((other) => other.put)]);
        console.log(copies.size, done.ok);
        await client.close();
        await server.stop();
      })();`;
    await writeFile(join(folder, 'copies.cjs'), program);
    const args = ['--no-experimental-require-module', 'copies.cjs'];
    expect((await run(process.execPath, args, { cwd: folder })).stdout).toBe('3 true\n');
  });

  describe.each(compilers)('with the compiler $name', ({ tsc, resolutions }) => {
    it.each(resolutions)(
      'type-check with every docs example under the module resolution $name',
      async ({ name, options }) => {
        const project = join(folder, name);
        await mkdir(project, { recursive: true });
        const blocks = await runnableBlocks();
        expect(blocks.length).toBeGreaterThan(5);
        for (const [place, { code }] of blocks.entries()) {
          // The empty export makes each block a module with its own scope.
          await writeFile(join(project, `block-${place}.ts`), `${code}\nexport {};\n`);
        }
        await writeFile(join(project, 'refused.ts'), refused);
        // The fence examples need database drivers, so only check that the module compiles without them.
        await writeFile(join(project, 'fence.ts'), "export * from 'quorate/fence';\n");
        const config = {
          compilerOptions: {
            ...options,
            target: 'es2023',
            lib: ['es2023', 'esnext.disposable'],
            types: ['node'],
            strict: true,
            exactOptionalPropertyTypes: true,
            noUncheckedIndexedAccess: true,
            isolatedModules: true,
            skipLibCheck: false,
            skipDefaultLibCheck: true,
            noEmit: true,
          },
          include: ['*.ts'],
        };
        await writeFile(join(project, 'package.json'), '{ "type": "module" }');
        await writeFile(join(project, 'tsconfig.json'), JSON.stringify(config));
        const { stdout } = await run(tsc, ['-p', '.', '--pretty', 'false'], { cwd: project }).catch(
          (error: { code: unknown; stdout: string }) => {
            // Compile errors give a numeric exit code. A missing compiler gives a string code.
            if (typeof error.code !== 'number') throw error;
            return error;
          },
        );
        // The Node.js type definitions do not compile with these settings.
        const violations = stdout
          .split('\n')
          .filter((line) => line.includes('error') && !line.includes('/@types/node/'));
        expect(violations).toEqual([]);
      },
    );
  });
});
