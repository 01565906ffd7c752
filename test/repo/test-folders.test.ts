/** `test/` mirrors the source, so that one path runs all tests of a source folder. */
import { existsSync, globSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { expect, it } from 'vitest';

const root = resolve(import.meta.dirname, '../..');

it.each(['client', 'server', 'ctl', 'console', 'testing', 'common'])(
  'every test in test/%s lies in a folder that is named after a source folder',
  (folder) => {
    const tests = globSync(`${folder}/**/*.test.{ts,tsx}`, { cwd: join(root, 'test') });
    expect(tests).not.toEqual([]);
    expect(tests.filter((file) => !existsSync(join(root, dirname(file))))).toEqual([]);
  },
);
