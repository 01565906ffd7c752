/** Finds leaks of a few hundred bytes per call in the built SDK, which a soak of minutes would not show. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { withCluster } from '../../harness/cluster.ts';

/** Compiled and discarded code would change the size of the heap. */
const NODE_ARGS = [
  '--expose-gc',
  '--no-opt',
  '--no-maglev',
  '--no-sparkplug',
  '--no-flush-bytecode',
  '--single-threaded-gc',
];

it('the client leaks no memory per call, even while the cluster is unreachable', async ({ signal }) => {
  const { stdout } = await withCluster({ program: 'quorate', size: 1 }, async (cluster) => {
    const { leader } = await cluster.untilLeadership();
    const env = { QUORATE_ENDPOINTS: leader.spec.endpoint, MEMBER_PID: `${leader.process.pid}` };
    const script = join(import.meta.dirname, 'recipe-leaks.mjs');
    return promisify(execFile)(process.execPath, [...NODE_ARGS, script], { env, signal });
  });
  const leaks = Object.entries(JSON.parse(stdout) as Record<string, number>);
  expect(leaks).toHaveLength(33);
  expect(leaks.filter(([, bytes]) => bytes > 0).map((leak) => leak.join(': '))).toEqual([]);
});
