/** A fake worker for run-many.slow.test.ts. The seed selects whether it succeeds, throws, dies or hangs. */
import { fakeResult } from './fake-run.ts';
import { FAKE_SEEDS } from './fake-seeds.ts';
import type { Plan } from '../plan/plan-types.ts';
import { serveRuns } from './run-many-serve.ts';
import type { SeedResult } from './seed-result.ts';

async function run(plan: Plan): Promise<SeedResult> {
  switch (plan.seed) {
    case FAKE_SEEDS.violates:
      return fakeResult(plan, { checker: 'fake', message: 'as wanted', atMs: 5 });
    case FAKE_SEEDS.throws:
      throw new Error('thrown as wanted');
    case FAKE_SEEDS.dies:
      console.error('last words');
      process.kill(process.pid, 'SIGKILL');
      return new Promise(() => undefined);
    case FAKE_SEEDS.hangs:
      for (;;);
    case FAKE_SEEDS.rejectsLater:
      void Promise.reject(new Error('nobody waits for this'));
      return new Promise(() => undefined);
    default:
      return fakeResult(plan);
  }
}

serveRuns(run);
