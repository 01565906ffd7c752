/** Measures the resident memory of a process on Linux. */
import { readFileSync, writeFileSync } from 'node:fs';

/** Resets the peak RSS of a process. Returns the current RSS and a function that reads the new peak, in bytes. */
export function memoryOf(pid: number): { readonly now: number; readonly peak: () => number } {
  const read = (field: string): number => {
    const status = readFileSync(`/proc/${pid}/status`, 'utf8');
    return Number(new RegExp(`^${field}:\\s+(\\d+) kB$`, 'm').exec(status)?.[1]) * 1_024;
  };
  writeFileSync(`/proc/${pid}/clear_refs`, '5');
  return { now: read('VmRSS'), peak: () => read('VmHWM') };
}
