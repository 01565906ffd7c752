/** Runs the TypeScript examples of the documentation against a Quorate member and against an etcd member. */
import { describe, expect, it } from 'vitest';
import { requirePeer, useMembers } from '../harness/etcd.ts';
import { runnableBlocks } from './doc-blocks.ts';
import { expectExamplesToRun } from './run-examples.ts';

const blocks = await runnableBlocks();

describe.each(['quorate', 'etcd 3.4'] as const)('the documentation examples, against %s', (program) => {
  if (!requirePeer(program, 'quorate')) return;
  const cluster = useMembers(program, 1);

  it('run to completion without errors or warnings', async () => {
    const [endpoint = ''] = cluster().endpoints;
    const runnable = blocks.filter(({ needsGrants }) => program === 'quorate' || !needsGrants);
    expect(runnable.length).toBeGreaterThanOrEqual(10);
    await expectExamplesToRun(runnable, endpoint);
  });
});
