import { execFileSync, spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { installNode } from '../../harness/node-release.js';

const bin = await installNode('24');

const options = { env: { UV_THREADPOOL_SIZE: '1' }, timeout: 100_000, killSignal: 'SIGKILL' } as const;

/** Opening this pipe without a writer blocks the pool's only thread, so a later lookup never ends. */
function createPipe(): string {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-exit-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  execFileSync('mkfifo', [join(folder, 'pipe')]);
  return join(folder, 'pipe');
}

it.each([
  { hangs: false, status: 0, signal: null },
  { hangs: true, status: null, signal: 'SIGTERM' },
])('ends by the stop signal without execve only if a lookup hangs ($hangs)', ({ hangs, ...expected }) => {
  const program = `import { open } from 'node:fs'; import { lookup } from 'node:dns';
    delete process.execve;
    const { exitAfterSignal } = await import('./common/dist/platform/exit.js');
    process.on('SIGTERM', () => {}).on('exit', () => console.log('listener ran'));
    if (${hangs}) open(${JSON.stringify(createPipe())}, () => {});
    lookup('localhost', () => {});
    await exitAfterSignal('SIGTERM');`;
  const ended = spawnSync(process.execPath, ['--input-type=module', '-e', program], { ...options, encoding: 'utf8' });
  expect(ended).toMatchObject({ ...expected, stdout: 'listener ran\n' });
});

it.runIf(bin !== undefined).each([
  ['server/quorate.cjs', '--version', 0],
  ['server/quorate.cjs', '--no-such-flag', 2],
  ['ctl/quoratectl.cjs', '--help', 0],
])('%s %s runs its exit listeners and exits with %i while a DNS lookup is pending', (command, flag, code) => {
  const pipe = createPipe();
  const preload = `import { open } from 'node:fs'; import { lookup } from 'node:dns';
    process.on('exit', () => {
      open(${JSON.stringify(pipe)}, () => {});
      lookup('localhost', () => {});
      console.log('listener ran');
    });`;
  const args = ['--import', `data:text/javascript,${encodeURIComponent(preload)}`, join('dist', command), flag];
  const { status, stdout } = spawnSync(join(bin ?? '', 'node'), args, options);
  expect([status, String(stdout)]).toEqual([code, expect.stringContaining('listener ran')]);
});
