/** Runs the packaged `quoratectl` as a child process, isolated from the user's environment and contexts. */
import { type ChildProcess, spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';

export const ctlMain = resolve(import.meta.dirname, '../../dist/ctl/quoratectl.cjs');

const running = new Set<ChildProcess>();
process.on('exit', () => {
  for (const child of running) child.kill('SIGKILL');
});

export interface CommandEnd {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
}

export class RunningCommand {
  readonly #child: ChildProcess;
  readonly ended: Promise<CommandEnd>;
  output = '';
  errors = '';

  constructor(
    args: readonly string[],
    environment: Readonly<Record<string, string>> = {},
    output: 'pipe' | 'ignore' = 'pipe',
  ) {
    // A long timeout, because the test machine may be busy.
    const env = { PATH: process.env['PATH'], HOME: '/nonexistent', QUORATE_TIMEOUT: '60s', ...environment };
    // `detached` removes the controlling terminal, so that results do not depend on how the tests were started.
    const detached = output === 'ignore';
    this.#child = spawn(process.execPath, [ctlMain, ...args], { stdio: ['ignore', output, 'pipe'], env, detached });
    this.#child.stdout?.on('data', (text) => (this.output += text));
    this.#child.stderr?.on('data', (text) => (this.errors += text));
    // Waits for `exit` and not `close`, because child processes may keep the pipes open.
    this.ended = new Promise((done) =>
      this.#child.once('exit', (code, signal) => {
        running.delete(this.#child);
        done({ code, signal });
      }),
    );
    running.add(this.#child);
  }

  get pid(): number {
    return this.#child.pid ?? 0;
  }

  signal(name: NodeJS.Signals): void {
    this.#child.kill(name);
  }

  /** Returns the PIDs of the direct child processes. */
  children(): readonly number[] {
    return childrenOf(this.pid);
  }
}

export function childrenOf(pid: number): readonly number[] {
  const text = readFileSync(join('/proc', `${pid}`, 'task', `${pid}`, 'children'), 'utf8');
  return text.split(' ').filter(Boolean).map(Number);
}
