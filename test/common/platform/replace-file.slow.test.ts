import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { replaceFile, replaceFileWith } from '../../../common/platform/replace-file.ts';

function oldFile() {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-replace-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const path = join(folder, 'file');
  writeFileSync(path, 'old');
  return { folder, path, read: () => readFileSync(path, 'utf8') };
}

it('a replaced file has mode 0600, also after a leftover .part with another mode', async () => {
  const { folder, path, read } = oldFile();
  writeFileSync(`${path}.part`, 'leftover', { mode: 0o644 });
  await replaceFile(path, 'new');
  expect([read(), statSync(path).mode & 0o777, readdirSync(folder)]).toEqual(['new', 0o600, ['file']]);
});

it('a failed write keeps the file and leaves no .part, even if a leftover .part links to the file', async () => {
  const { folder, path, read } = oldFile();
  symlinkSync(path, `${path}.part`);
  const failing = replaceFileWith(path, (file) => file.writeFile('half').then(() => Promise.reject(new Error('cut'))));
  await expect(failing).rejects.toThrow('cut');
  expect([read(), readdirSync(folder)]).toEqual(['old', ['file']]);
});

it('the earlier of two concurrent writers fails, instead of publishing the incomplete file of the later one', async () => {
  const { path, read } = oldFile();
  const [hasBegun, mayEnd] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  let later: Promise<void> | undefined;
  const earlier = replaceFileWith(path, () => {
    later = replaceFileWith(path, async (file) => {
      hasBegun.resolve();
      await mayEnd.promise;
      await file.writeFile('later');
    });
    return hasBegun.promise;
  });
  await expect(earlier).rejects.toThrow('another process has deleted or replaced');
  expect(read()).toBe('old');
  mayEnd.resolve();
  await later;
  expect(read()).toBe('later');
});
