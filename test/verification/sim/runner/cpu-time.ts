/** Reads the CPU time of another process. On a busy machine, CPU time distinguishes a slow run from a hung one. */
import { readFileSync } from 'node:fs';

/** USER_HZ: the unit that Linux reports to programs, regardless of the kernel's own tick rate. */
const TICKS_PER_SECOND = 100;
/** Field positions in /proc/PID/stat, counted from the field after the process name, which may contain spaces. */
const USER_TICKS = 11;
const SYSTEM_TICKS = 12;

/** Returns the CPU time of a process in ms, or undefined if the process is gone or the system has no /proc. */
export function cpuTimeMs(pid: number): number | undefined {
  let stat: string;
  try {
    stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
  } catch {
    return undefined;
  }
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  const ticks = Number(fields[USER_TICKS]) + Number(fields[SYSTEM_TICKS]);
  return Number.isFinite(ticks) ? (ticks * 1000) / TICKS_PER_SECOND : undefined;
}
