/** Runs the built server on the oldest Node.js release that `engines` allows. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../../client/index.js';
import { memberArguments, planMembers, quorateMain, requirePeer, untilServing } from '../../harness/etcd.js';
import { oldestNode } from '../../harness/node-release.js';
import { startProcess } from '../../harness/process.js';

const node = requirePeer('quorate') ? await oldestNode() : undefined;

test.skipIf(node === undefined)('a member on the oldest supported Node.js keeps its data after a restart', async () => {
  const root = await mkdtemp(join(tmpdir(), 'quorate-oldest-'));
  onTestFinished(() => rm(root, { recursive: true }));
  const [spec] = await planMembers(1, root);
  if (spec === undefined) throw new Error('one member was planned');
  for (const earlier of [undefined, 'stored']) {
    const args = [quorateMain, ...memberArguments(spec)];
    const member = await startProcess({ command: node ?? '', args, logFile: spec.logFile });
    onTestFinished(() => member.signal('SIGKILL'));
    await untilServing(member, spec.endpoint);
    {
      await using client = await connect(spec.endpoint);
      expect((await client.kv.get('key'))?.text()).toBe(earlier);
      await client.kv.put('key', 'stored');
    }
    expect(await member.stop(), member.logTail()).toEqual({ code: 0, signal: null });
    // V8 prints this for a flag that it does not support.
    expect(member.logTail()).not.toContain('unrecognized flag');
  }
});
