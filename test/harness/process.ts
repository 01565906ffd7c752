/** Runs a child process under test. Its output goes to a log file, and it is killed when the test process exits. */
import { type ChildProcess, spawn } from 'node:child_process';
import { closeSync, openSync, readFileSync } from 'node:fs';

const stopGraceMs = 30_000;
const running = new Set<ChildProcess>();

process.on('exit', () => {
  for (const child of running) child.kill('SIGKILL');
});

export interface ProcessOptions {
  readonly command: string;
  readonly args: readonly string[];
  /**
   * Receives stdout and stderr. The file is opened for appending, so that a restarted process continues the same log.
   */
  readonly logFile: string;
  /** The child's environment. Only PATH and HOME are inherited, so that outside settings cannot affect the program. */
  readonly env?: Readonly<NodeJS.ProcessEnv>;
}

export interface ProcessExit {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
}

export interface RunningProcess {
  readonly pid: number;
  readonly logFile: string;
  /** Resolves when the process has exited for any reason. It never rejects. */
  readonly exited: Promise<ProcessExit>;
  /** Returns how the process exited, or undefined while it is running. */
  exit(): ProcessExit | undefined;
  /** Sends a signal, unless the process has already exited. */
  signal(signal: NodeJS.Signals): void;
  /** Sends SIGTERM, and SIGKILL after ten seconds. Resolves when the process has exited. Safe to call repeatedly. */
  stop(): Promise<ProcessExit>;
  /** Returns the last lines of the log, for failure messages. */
  logTail(lines?: number): string;
}

/** Spawns the process, and rejects if the spawn itself fails. */
export async function startProcess(options: ProcessOptions): Promise<RunningProcess> {
  const log = openSync(options.logFile, 'a');
  const child = spawn(options.command, options.args, {
    stdio: ['ignore', log, log],
    env: { PATH: process.env['PATH'], HOME: process.env['HOME'], ...options.env },
  });
  closeSync(log);
  await new Promise<void>((resolve, reject) => {
    child.once('spawn', resolve);
    child.once('error', reject);
  });
  return track(child, options.logFile);
}

function track(child: ChildProcess, logFile: string): RunningProcess {
  const { pid } = child;
  if (pid === undefined) throw new Error('a started process has a pid');
  running.add(child);
  let ended: ProcessExit | undefined;
  const exited = new Promise<ProcessExit>((resolve) => {
    child.once('exit', (code, signal) => {
      running.delete(child);
      ended = { code, signal };
      resolve(ended);
    });
  });
  const signal = (name: NodeJS.Signals): void => {
    if (ended === undefined) child.kill(name);
  };
  return {
    pid,
    logFile,
    exited,
    exit: () => ended,
    signal,
    async stop() {
      signal('SIGTERM');
      const grace = setTimeout(() => signal('SIGKILL'), stopGraceMs);
      const exit = await exited;
      clearTimeout(grace);
      return exit;
    },
    logTail: (lines = 30) => readFileSync(logFile, 'utf8').trimEnd().split('\n').slice(-lines).join('\n'),
  };
}
