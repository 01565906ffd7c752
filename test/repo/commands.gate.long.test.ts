/** Tests the two bundled commands in `dist/`. */
import { execFile } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { basename, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { describe, expect, it } from 'vitest';
import { requirePeer } from '../harness/etcd.ts';

const root = resolve(import.meta.dirname, '../..');

describe.skipIf(!requirePeer('quorate')).each(['server/quorate.cjs', 'ctl/quoratectl.cjs'])(
  'the built command dist/%s',
  (file) => {
    const command = join(root, 'dist', file);

    it('is executable and prints its help', async () => {
      const { stdout } = await promisify(execFile)(command, ['--help']);
      expect(stdout).toContain(basename(command, '.cjs'));
    });

    // `import { z } from 'zod'` keeps esbuild from dropping unused code, which slows the start. Use `import * as z`.
    it("omits zod's translations", async () => {
      expect((await readFile(command, 'utf8')).includes('zod/v4/locales/de.js')).toBe(false);
    });

    it('contains no path of the build machine', async () => {
      expect((await readFile(command, 'utf8')).includes(join(root, 'dist'))).toBe(false);
    });
  },
);
