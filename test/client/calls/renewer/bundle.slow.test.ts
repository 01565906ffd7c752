/** Tests `leaseRenewer: 'worker'` in a program that is bundled into one file. */
import { execFile } from 'node:child_process';
import { mkdir, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { build } from 'esbuild';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { freePort } from '../../../harness/ports.ts';

const run = promisify(execFile);
const root = resolve(import.meta.dirname, '../../../..');

/** The test program. No member is running, so a connection error proves that the thread started. */
const program = `
  import { connect } from '@quorate/client';
  const options = { leaseRenewer: 'worker', connectTimeout: 100 };
  connect('127.0.0.1:' + process.argv[2], options).catch((error) => console.log(error.message));
`;
/** Defines `require` in an ES module bundle, because grpc-js is CommonJS and loads Node.js modules with it. */
const requireInModules = `import { createRequire } from 'node:module'; const require = createRequire(import.meta.url);`;

describe.each([
  ['esm', '@quorate/client/renewer'],
  ['cjs', 'quorate/renewer'],
] as const)(
  'an application bundled in the format %s with the worker entry point %s',
  { timeout: 60_000 },
  (format, renewer) => {
    let folder = '';

    beforeAll(async () => {
      folder = await mkdtemp(join(tmpdir(), 'quorate-bundle-'));
      await writeFile(join(folder, 'package.json'), JSON.stringify({ type: format === 'esm' ? 'module' : 'commonjs' }));
      await writeFile(join(folder, 'main.ts'), program);
      await mkdir(join(folder, 'node_modules/@quorate'), { recursive: true });
      await symlink(root, join(folder, 'node_modules/quorate'));
      await symlink(join(root, 'client/dist/package'), join(folder, 'node_modules/@quorate/client'));
      await build({
        entryPoints: { main: join(folder, 'main.ts'), renewer },
        outdir: folder,
        format,
        bundle: true,
        platform: 'node',
        absWorkingDir: folder,
        logLevel: 'error',
        banner: format === 'esm' ? { js: requireInModules } : {},
      });
    }, 60_000);
    afterAll(() => rm(folder, { recursive: true, force: true }));

    const message = async (): Promise<string> => {
      const { stdout } = await run(process.execPath, [join(folder, 'main.js'), String(await freePort())]);
      return stdout;
    };

    it('starts the lease renewal thread from renewer.js, and explains the fix if that file is missing', {
      tags: 'expensive',
    }, async () => {
      expect(await message()).toMatch(/^UNAVAILABLE/);
      await rm(join(folder, 'renewer.js'));
      expect(await message()).toMatch(
        /^INVALID_ARGUMENT: the thread of leaseRenewer 'worker' failed to start \(Cannot find module .*renewer\.js'.*\)\. For a bundle, build/,
      );
    });
  },
);
