/** Starts and stops the worker processes, and collects their cycles. */
import { type ChildProcess, fork } from 'node:child_process';
import { join } from 'node:path';
import { compileProgram } from '../../../client/compile-program.js';
import type { Cycle } from './cycle.js';
import type { WorkerOptions } from './worker.js';

const errorCharsMax = 4_000;

export class Workers {
  /** The reported cycles, in order of arrival. */
  readonly cycles: Cycle[] = [];
  readonly #children: readonly ChildProcess[];
  readonly #ready: Promise<unknown>;
  readonly #ended: Promise<unknown>;

  constructor(count: number, options: Omit<WorkerOptions, 'worker'>) {
    const program = compileProgram(join(import.meta.dirname, 'worker.ts'));
    this.#children = Array.from({ length: count }, (_, worker) => {
      const child = fork(program, [JSON.stringify({ ...options, worker })], {
        execArgv: [],
        stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
      });
      child.on('message', (message: Cycle | 'ready') => {
        if (message !== 'ready') this.cycles.push(message);
      });
      return child;
    });
    this.#ready = Promise.all(this.#children.map((child) => new Promise((resolve) => child.once('message', resolve))));
    this.#ended = Promise.all(this.#children.map(endOf));
    // Prevent an unhandled rejection. start() and finish() report the error.
    this.#ended.catch(() => undefined);
  }

  /** Resolves when all workers are ready. Rejects if a worker fails. */
  async start(): Promise<void> {
    await Promise.race([this.#ready, this.#ended]);
  }

  /** Stops the workers after their current cycle. Rejects if a worker failed. */
  async finish(): Promise<void> {
    for (const child of this.#children) if (child.connected) child.send('enough');
    await this.#ended;
  }

  kill(): void {
    for (const child of this.#children) child.kill('SIGKILL');
  }
}

function endOf(child: ChildProcess): Promise<void> {
  let errors = '';
  child.stderr?.on('data', (bytes: Buffer) => {
    errors = (errors + bytes.toString()).slice(-errorCharsMax);
  });
  // The disconnect event comes after all of the child's messages.
  const silent = new Promise<void>((resolve) => child.once('disconnect', resolve));
  return new Promise((resolve, reject) => {
    child.once('close', (code) => {
      if (code === 0) resolve(silent);
      else reject(new Error(`a worker ended with ${code}: ${errors}`));
    });
  });
}
