import { execFile } from 'node:child_process';
import { getPriority } from 'node:os';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { mayRaisePriority } from '../../harness/priority.ts';
import { needs, needsLinux } from '../../harness/requirements.ts';

const MODULE = new URL('../../../server/host/thread-priority.ts', import.meta.url).href;

/** Calls the function named `call` in a child process with priority `started`, and returns the resulting priority. */
async function after(call: string, started = 0): Promise<number> {
  const code = `
    import { getPriority, setPriority } from 'node:os';
    import * as priority from '${MODULE}';
    if (${started} !== 0) setPriority(${started});
    priority.${call}();
    console.log(getPriority());`;
  const node = ['--input-type=module', '--eval', code];
  return Number((await promisify(execFile)(process.execPath, node)).stdout);
}

it.runIf(needsLinux() && needs('nice value 0', getPriority() === 0))(
  'the main thread raises its CPU priority if the OS permits, unless it was started with a non-default nice value',
  async () => {
    expect(await after('prioritizeMainThread')).toBe(mayRaisePriority() ? -10 : 0);
    expect(await after('prioritizeMainThread', 7)).toBe(7);
    expect(await after('deprioritizeThread')).toBe(3);
    if (mayRaisePriority()) expect(await after('deprioritizeThread', -10)).toBe(0);
  },
);
