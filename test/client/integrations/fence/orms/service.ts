/** Controls a process that runs test/testdata/orms/service.ts. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';

/** The TTL of the service's lock, and the idle timeout of its transactions. */
export const TTL_MS = 3_000;

export interface Service {
  /** Returns `'resolved'`, the description of an error, or `{ crash }` with the output of a process that has exited. */
  run(action: string, token?: number): Promise<unknown>;
  isFrozen(): boolean;
  thaw(): void;
  stop(): Promise<void>;
}

export async function startService(project: string, library: string, endpoint: string): Promise<Service> {
  const child = fork('service.ts', [library, endpoint, String(TTL_MS)], {
    cwd: project,
    execArgv: [],
    stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
  });
  let stderr = '';
  child.stderr?.on('data', (chunk) => (stderr += chunk));
  const closed = once(child, 'close').then(() => ({ crash: stderr }));
  const response = () => Promise.race([once(child, 'message').then(([message]) => message), closed]);
  if ((await response()) !== 'ready') throw new Error(`the service did not start:\n${stderr}`);
  return {
    run(action, token) {
      if (child.connected) child.send({ action, token });
      return response();
    },
    isFrozen: () => readFileSync(`/proc/${child.pid}/status`, 'utf8').includes('T (stopped)'),
    thaw: () => void child.kill('SIGCONT'),
    async stop() {
      child.kill('SIGKILL');
      await closed;
    },
  };
}
