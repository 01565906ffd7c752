/** Signals and awaits a POSIX session: a command and its descendants, except those that called `setsid` (daemons). */
import { readdirSync, readFileSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { type Instant, isPast } from './deadlines.ts';

interface Found {
  readonly pid: number;
  readonly group: number;
}

const POLL_MS = 25;

/** Signals every process of a session. `id` is the command's PID; the command leads the session and process group. */
export function signalSession(id: number, name: NodeJS.Signals): void {
  signal(-id, name);
  // A shell with job control puts each job into a separate process group.
  for (const { pid, group } of processesOf(id) ?? []) if (group !== id) signal(pid, name);
}

/** Sends SIGTERM to all processes of POSIX session `id`, and SIGKILL at `killAt`. Resolves when none is left. */
export async function endSession(id: number, killAt: () => Instant): Promise<void> {
  signalSession(id, 'SIGTERM');
  // A stopped process would not handle SIGTERM.
  signalSession(id, 'SIGCONT');
  await awaitSession(id, killAt);
}

/** Resolves when no process of POSIX session `id` is left. Kills the remaining processes at `killAt`. */
export async function awaitSession(id: number, killAt: () => Instant): Promise<void> {
  while (isAlive(id)) {
    if (isPast(killAt())) signalSession(id, 'SIGKILL');
    await delay(POLL_MS);
  }
}

export function isAlive(id: number): boolean {
  const found = processesOf(id);
  return found === undefined ? signal(-id, 0) : found.length > 0;
}

/** Returns the sessions of all processes whose environment contains `variable` (NAME=value). Empty without /proc. */
export function sessionsWith(variable: string): readonly number[] {
  const started = (allProcesses() ?? []).filter((pid) => environmentOf(pid).includes(variable));
  return [...new Set(started.map((pid) => Number(readProcessStat(pid)[3])).filter((session) => session > 0))];
}

/** Returns the processes of a POSIX session, excluding zombies. Returns undefined without /proc. */
function processesOf(session: number): readonly Found[] | undefined {
  return allProcesses()?.flatMap((name) => {
    const [state = '', , group, own] = readProcessStat(name);
    const isOwn = Number(own) === session && !/^[ZX]/.test(state);
    return isOwn ? [{ pid: Number(name), group: Number(group) }] : [];
  });
}

/** Returns the PIDs in /proc, or undefined if it cannot be used. */
function allProcesses(): readonly string[] | undefined {
  // Other systems have no /proc, or one with different files.
  if (process.platform !== 'linux') return undefined;
  try {
    const names = readdirSync('/proc').filter((name) => /^\d+$/.test(name));
    return names.length === 0 ? undefined : names;
  } catch {
    return undefined;
  }
}

function environmentOf(pid: string): readonly string[] {
  try {
    return readFileSync(`/proc/${pid}/environ`, 'latin1').split('\0');
  } catch {
    // The process has exited, or belongs to another user.
    return [];
  }
}

/** Returns a process's state, parent, group and session. They follow its name, which may itself contain parentheses. */
function readProcessStat(pid: string): readonly string[] {
  try {
    const text = readFileSync(`/proc/${pid}/stat`, 'latin1');
    return text.slice(text.lastIndexOf(')') + 2).split(' ', 4);
  } catch {
    // The process has exited.
    return [];
  }
}

/** Sends a signal. Returns false if the process or group does not exist. */
function signal(target: number, name: NodeJS.Signals | 0): boolean {
  try {
    return process.kill(target, name);
  } catch (error) {
    return error instanceof Error && 'code' in error && error.code === 'EPERM';
  }
}
