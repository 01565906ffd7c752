import { accessSync, constants } from 'node:fs';

const SHELL = '/bin/sh';

/**
 * Like `process.exit`, but does not wait for pending DNS lookups. `process.exit` joins the thread pool, where a lookup
 * cannot be canceled and blocks until the resolver times out. Replacing the process with a shell ends those threads and
 * keeps the exit code. That needs `process.execve` of Node.js 22.15; older releases wait.
 */
export function exitProcess(code: number): never {
  // This listener is added last, so all others have run.
  process.once('exit', () => {
    if (!process.getActiveResourcesInfo().includes('GetAddrInfoReqWrap')) return;
    const { execve } = process as { execve?: (file: string, args: string[], env: Record<string, string>) => never };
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
