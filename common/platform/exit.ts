import { accessSync, constants } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';

const SHELL = '/bin/sh';
/** How long `exitAfterSignal` waits for DNS lookups. */
const LOOKUPS_MS_MAX = 3_000;
const POLL_MS = 20;

const { execve } = process as { execve?: (file: string, args: string[], env: Record<string, string>) => never };
const hasLookups = (): boolean => process.getActiveResourcesInfo().includes('GetAddrInfoReqWrap');

/**
 * Like `process.exit`, but does not wait for pending DNS lookups. `process.exit` joins the thread pool, where a lookup
 * cannot be canceled and blocks until the resolver times out. Replacing the process with a shell ends those threads and
 * keeps the exit code. That needs `process.execve` of Node.js 22.15; older releases wait.
 */
export function exitProcess(code: number): never {
  // This listener is added last, so all others have run.
  process.once('exit', () => {
    if (!hasLookups()) return;
    try {
      // A failed `execve` would abort the process.
      accessSync(SHELL, constants.X_OK);
      execve?.(SHELL, [SHELL, '-c', `exit ${Number(process.exitCode ?? code)}`], {});
    } catch {
      // Without a shell, or the permission to run it, the normal exit continues.
    }
  });
  process.exit(code);
}

/**
 * Exits with 0 after a clean stop on `signal`. Without `process.execve`, only a signal ends a hung lookup. The process then
 * ends by `signal` itself, which systemd counts as a clean stop too.
 */
export async function exitAfterSignal(signal: string): Promise<never> {
  if (execve !== undefined) return exitProcess(0);
  for (let waitedMs = 0; hasLookups() && waitedMs < LOOKUPS_MS_MAX; waitedMs += POLL_MS) await sleep(POLL_MS);
  if (hasLookups()) process.once('exit', () => process.removeAllListeners(signal).kill(process.pid, signal));
  return exitProcess(0);
}
