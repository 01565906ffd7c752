import { accessSync, constants } from 'node:fs';

const SHELL = '/bin/sh';

/**
 * Like `process.exit`, but does not wait for pending DNS lookups. `process.exit` joins the thread pool, where a lookup
 * cannot be canceled and blocks until the resolver times out. Replacing the process with a shell ends those threads and
 * keeps the exit code. Windows has no `execve`, so the process waits there.
 */
export function exitProcess(code: number): never {
  // This listener is added last, so all others have run.
  process.once('exit', () => {
    if (!process.getActiveResourcesInfo().includes('GetAddrInfoReqWrap')) return;
    try {
      // A failed `execve` would abort the process.
      accessSync(SHELL, constants.X_OK);
      process.execve?.(SHELL, [SHELL, '-c', `exit ${Number(process.exitCode ?? code)}`], {});
    } catch {
      // Without a shell, or the permission to run it, the normal exit continues.
    }
  });
  process.exit(code);
}
