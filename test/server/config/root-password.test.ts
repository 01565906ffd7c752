/** Tests the validation of `--initial-root-password-file`. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { createConfig } from '../../../server/config/config.js';
import { readRootPassword } from '../../../server/config/root-password.js';

const folder = mkdtempSync(join(tmpdir(), 'quorate-root-password-'));
afterAll(() => rmSync(folder, { recursive: true }));

function fileWith(name: string, content: string | Buffer): string {
  writeFileSync(join(folder, name), content);
  return join(folder, name);
}

it.each([
  ['is missing', () => join(folder, 'missing'), 'does not exist'],
  ['is a directory', () => folder, 'is not a regular file'],
  ['is empty', () => fileWith('empty', ''), 'is empty'],
  ['has only a newline', () => fileWith('newline', '\n'), 'is empty'],
  ['is too large', () => fileWith('large', 'x'.repeat(4_097)), 'has 4097 bytes, at most 4096'],
  ['is not text', () => fileWith('binary', Buffer.from([0xc3, 0x28])), 'is neither UTF-8 nor UTF-16'],
])('--initial-root-password-file rejects an unusable password file: one that %s', (_, create, reason) => {
  const path = create();
  expect(() => createConfig({ 'initial-root-password-file': path })).toThrow(
    `initial-root-password-file: ${path}: ${reason}`,
  );
});

it('readRootPassword strips the line ending from the password, and keeps spaces', () => {
  expect(readRootPassword(fileWith('password', ' se cret \r\n'))).toBe(' se cret ');
});
