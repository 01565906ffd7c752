/** The main loop of a worker process: runs each plan that the parent sends, and exits when the parent disconnects. */
import { runOrFail } from './failed-run.ts';
import type { Plan } from '../plan/plan-types.ts';
import type { RunRequest, WorkerMessage } from './worker-process.ts';
import type { SeedResult } from './seed-result.ts';

export function serveRuns(run: (plan: Plan) => Promise<SeedResult>): void {
  const send = (message: WorkerMessage): void => {
    process.send?.(message);
  };
  process.on('message', ({ plan }: RunRequest) => {
    void runOrFail(plan, run).then((result) => send({ kind: 'result', result }));
  });
  process.on('disconnect', () => process.exit());
  send({ kind: 'ready' });
}
