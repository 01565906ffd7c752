/** Runs a long-lived etcdctl command, and collects its output lines and exit status. */
import { type ChildProcess, spawn } from 'node:child_process';
import { onTestFinished } from 'vitest';

export interface EtcdctlExit {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
}

export class EtcdctlProcess {
  readonly exited: Promise<EtcdctlExit>;
  exit: EtcdctlExit | undefined;
  readonly #process: ChildProcess;
  #output = '';
  #errors = '';

  private constructor(endpoints: readonly string[], args: readonly string[]) {
    this.#process = spawn('etcdctl', ['--endpoints', endpoints.join(','), ...args], {
      env: { PATH: process.env['PATH'], ETCDCTL_API: '3' },
    });
    this.#process.stdout?.on('data', (bytes: Buffer) => {
      this.#output += bytes.toString();
    });
    this.#process.stderr?.on('data', (bytes: Buffer) => {
      this.#errors += bytes.toString();
    });
    this.exited = new Promise((resolve) => {
      this.#process.once('close', (code, signal) => {
        this.exit = { code, signal };
        resolve(this.exit);
      });
    });
  }

  /** Starts etcdctl and writes `input` to its stdin. The process is ended when the calling test finishes. */
  static start(endpoints: readonly string[], args: readonly string[], input = ''): EtcdctlProcess {
    const started = new EtcdctlProcess(endpoints, args);
    if (input !== '') started.#process.stdin?.write(input);
    onTestFinished(() => started.signal('SIGKILL'));
    return started;
  }

  /** The complete lines of output so far. */
  get lines(): readonly string[] {
    return this.#output.split('\n').slice(0, -1);
  }

  get errors(): string {
    return this.#errors;
  }

  signal(name: NodeJS.Signals): void {
    this.#process.kill(name);
  }
}
