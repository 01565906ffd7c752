/**
 * A command with all that it has started: the processes of its session. A process that makes a session of its own, as daemons do, has
 * left it.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { type Instant, isPast } from './deadlines.js';

interface Found {
  readonly pid: number;
  readonly group: number;
}

const LOOK_MS = 25;

/** `id`: the pid of the command, which leads its process group and its session. */
export function signalSession(id: number, name: NodeJS.Signals): void {
  signal(-id, name);
  // A shell with job control gives each of its jobs a group of its own.
  for (const { pid, group } of processesOf(id) ?? []) if (group !== id) signal(pid, name);
}

/** Resolves when nothing of it is left. Asks it to end, and kills it at `killAt`. */
export async function endSession(id: number, killAt: () => Instant): Promise<void> {
  signalSession(id, 'SIGTERM');
  // One that is stopped would never hear of it.
  signalSession(id, 'SIGCONT');
  await awaitSession(id, killAt);
}

/** Resolves when no process of the session is left. Kills the remaining ones at `killAt`. */
export async function awaitSession(id: number, killAt: () => Instant): Promise<void> {
  while (isAlive(id)) {
    if (isPast(killAt())) signalSession(id, 'SIGKILL');
    await delay(LOOK_MS);
  }
}

export function isAlive(id: number): boolean {
  const found = processesOf(id);
  return found === undefined ? signal(-id, 0) : found.length > 0;
}

/** The sessions of all processes that were started with this variable, as NAME=value. None where the system does not tell. */
export function sessionsWith(variable: string): readonly number[] {
  const started = (allProcesses() ?? []).filter((pid) => environmentOf(pid).includes(variable));
  return [...new Set(started.map((pid) => Number(statOf(pid)[3])).filter((session) => session > 0))];
}

/** Undefined: the system does not tell. What has ended and was not collected by its parent does not count. */
function processesOf(session: number): readonly Found[] | undefined {
  return allProcesses()?.flatMap((name) => {
    const [state = '', , group, own] = statOf(name);
    const isOwn = Number(own) === session && !/^[ZX]/.test(state);
    return isOwn ? [{ pid: Number(name), group: Number(group) }] : [];
  });
}

/** Their folders in /proc. */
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
    // It has ended meanwhile, or is another user's.
    return [];
  }
}

/** State, parent, group, session. The name before them may hold anything, brackets as well. */
function statOf(pid: string): readonly string[] {
  try {
    const text = readFileSync(`/proc/${pid}/stat`, 'latin1');
    return text.slice(text.lastIndexOf(')') + 2).split(' ', 4);
  } catch {
    // It has ended meanwhile.
    return [];
  }
}

/** False: there is nobody. */
function signal(target: number, name: NodeJS.Signals | 0): boolean {
  try {
    return process.kill(target, name);
  } catch (error) {
    return error instanceof Error && 'code' in error && error.code === 'EPERM';
  }
}
