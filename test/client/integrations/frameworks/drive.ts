import { setImmediate } from 'node:timers/promises';
import type { TestCluster } from '../../../../testing/index.ts';

/** Like `cluster.advanceUntil`, but in small steps, because Fastify also needs the real event loop. */
export async function driveCluster<Result>(
  cluster: TestCluster,
  work: Promise<Result>,
  timeLimit = 30_000,
): Promise<Result> {
  const deadline = cluster.now + timeLimit;
  const settled = Promise.allSettled([work]).then(() => true);
  while (!(await Promise.race([settled, setImmediate(false)]))) {
    if (cluster.now >= deadline) throw new Error(`still pending after ${timeLimit} virtual ms`);
    await cluster.advance(2);
  }
  return work;
}
