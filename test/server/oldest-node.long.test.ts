/** Runs the built server on the oldest Node.js release that `engines` allows. */
import { expect, test } from 'vitest';
import { withCluster } from '../harness/cluster.ts';
import { requirePeer } from '../harness/etcd.ts';
import { oldestNode } from '../harness/node-release.ts';

const node = (requirePeer('quorate') ? await oldestNode() : undefined) ?? '';
const LOG_LINES = 1_000;

test.skipIf(node === '')('a member on the oldest supported Node.js keeps its data after a restart', () =>
  // The default `nodeArgs` would keep the member from setting its V8 flags.
  withCluster({ program: 'quorate', size: 1, node, nodeArgs: [] }, async (cluster) => {
    const [member] = cluster.members;
    if (member === undefined) throw new Error('one member was started');
    const stored = async () => (await member.client.range({ key: 'key' })).kvs[0]?.value;
    const stopCleanly = async () => {
      expect(await member.stop()).toEqual({ code: 0, signal: null });
      // V8 prints this for a flag that it does not support.
      expect(member.logTail(LOG_LINES)).not.toContain('unrecognized flag');
    };
    expect(await stored()).toBeUndefined();
    await member.client.put('key', 'stored');
    await stopCleanly();
    await member.start();
    await cluster.untilSettled();
    expect(await stored()).toBe('stored');
    await stopCleanly();
  }),
);
