import { execFileSync, spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { needsLinux } from '../../harness/requirements.ts';

it.runIf(needsLinux()).each([
  ['server/quorate.cjs', '--version', 0],
  ['server/quorate.cjs', '--no-such-flag', 2],
  ['ctl/quoratectl.cjs', '--help', 0],
])('%s %s runs its exit listeners and exits with %i while a DNS lookup is pending', (command, flag, code) => {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-exit-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const pipe = join(folder, 'pipe');
  execFileSync('mkfifo', [pipe]);
  // Opening a pipe without a writer blocks the pool's only thread, so the lookup never ends.
  const preload = `import { open } from 'node:fs'; import { lookup } from 'node:dns';
    process.on('exit', () => {
      open(${JSON.stringify(pipe)}, () => {});
      lookup('localhost', () => {});
      console.log('listener ran');
    });`;
  const args = ['--import', `data:text/javascript,${encodeURIComponent(preload)}`, join('dist', command), flag];
  const options = { env: { UV_THREADPOOL_SIZE: '1' }, timeout: 100_000, killSignal: 'SIGKILL' } as const;
  const { status, stdout } = spawnSync(process.execPath, args, options);
  expect([status, String(stdout)]).toEqual([code, expect.stringContaining('listener ran')]);
});
