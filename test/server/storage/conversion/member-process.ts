/** Starts members of the previous release and of this build on one directory. */
import { onTestFinished } from 'vitest';
import { memberArguments, type MemberSpec, untilServing } from '../../../harness/etcd.ts';
import { type RunningProcess, startProcess } from '../../../harness/process.ts';

/** Starts the release `main`. The process is killed after the current test. */
export async function launch(main: string, spec: MemberSpec, ...flags: readonly string[]): Promise<RunningProcess> {
  return launchCommand([process.execPath, main, ...memberArguments(spec), ...flags], spec.logFile);
}

export async function launchCommand([command = '', ...args]: readonly string[], logFile: string) {
  const member = await startProcess({ command, args, logFile });
  onTestFinished(() => kill(member));
  return member;
}

export async function serve(main: string, spec: MemberSpec): Promise<RunningProcess> {
  const member = await launch(main, spec);
  await untilServing(member, spec.endpoint);
  return member;
}

export async function kill(member: RunningProcess): Promise<void> {
  member.signal('SIGKILL');
  await member.exited;
}
