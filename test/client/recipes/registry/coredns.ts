/** Runs CoreDNS on loopback until the current test ends. */
import { writeFile } from 'node:fs/promises';
import { expect, onTestFinished } from 'vitest';
import { coredns } from '../../../harness/etcd.ts';
import { type RunningProcess, startProcess } from '../../../harness/process.ts';

export async function runCoreDns(corefile: string, text: string): Promise<RunningProcess> {
  await writeFile(corefile, text);
  const started = await startProcess({ command: coredns, args: ['-conf', corefile], logFile: `${corefile}.log` });
  onTestFinished(async () => {
    started.signal('SIGKILL');
    await started.exited;
  });
  await expect.poll(() => started.logTail()).toMatch(/^CoreDNS-/m);
  return started;
}
