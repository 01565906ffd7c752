import { spawn } from 'node:child_process';

/** Runs `work` while `count` processes spin on the CPU. They exit with this process, even if it crashes. */
export async function withBusyProcesses<Result>(count: number, work: () => Promise<Result>): Promise<Result> {
  const loop = 'while kill -0 $PPID; do :; done 2>/dev/null';
  const processes = Array.from({ length: count }, () => spawn('sh', ['-c', loop], { stdio: 'ignore' }));
  try {
    return await work();
  } finally {
    for (const each of processes) each.kill('SIGKILL');
  }
}
