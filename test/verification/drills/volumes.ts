/** Drills in which one, most or all volumes are lost. */
import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { DeleteRangeRequest, RangeRequest, RangeResponse } from '../../../proto/gen/etcd/kv.ts';
import { until } from '../../harness/cluster.ts';
import { RawClient } from '../../harness/raw-client.ts';
import { backUp } from '../../integration/restoring.ts';
import type { DrillContext } from './context.ts';
import type { Drill } from './drill.ts';
import type { Load } from './load.ts';
import { idOf, untilVoters } from './membership.ts';
import type { StatefulSet } from './pods/stateful-set.ts';
import { withArguments } from './pods/set-spec.ts';

const TIMEOUT_MS = 60_000;
/** How long writes must keep failing: well over one election timeout. */
const SILENCE_MS = 4_000;

export const lostVolumes: Drill = {
  name: 'lost-volumes',
  claim: 'a pod that has lost its volume joins as a new member, or waits and logs the reason',
  isSmooth: false,
  async run(context) {
    const { set } = context;
    const load = await context.begin();
    const before = await idOf(set.pod(1));
    await set.delete(1, { withVolume: true });
    await set.untilReady([1]);
    assert.notEqual(await idOf(set.pod(1)), before, 'the member has a new id');

    // Lose a volume while another pod is down, so that the remaining member has no quorum.
    await set.lose(2);
    await load.untilWritten();
    await set.delete(1, { withVolume: true });
    await expectNoWrites(set, load, 1);
    await set.schedule(2);
    await set.untilReady();

    // Only pods 0 and 1 get the last write. Then pod 1 loses its volume, and pods 1 and 2 start before pod 0.
    await set.lose(2);
    await load.untilWritten();
    await set.lose(0, 1);
    await set.loseVolume(1);
    await set.schedule(1, 2);
    await expectNoWrites(set, load, 1);
    await set.schedule(0);
    await set.untilReady();
    await load.untilWritten();
  },
};

/** Asserts that pod `number` logs what it is waiting for, and that no write is acknowledged. */
async function expectNoWrites(set: StatefulSet, load: Load, number: number): Promise<void> {
  const waits = /waiting (to join the cluster|for the other initial members).*|"reasons":.*waiting/;
  const lines = async (): Promise<number> =>
    (await readFile(set.logOf(number), 'utf8')).split('\n').filter((line) => waits.test(line)).length;
  const earlier = await lines();
  await until(`pod ${number} to log why it waits`, TIMEOUT_MS, async () =>
    (await lines()) > earlier ? true : undefined,
  );
  await assert.rejects(load.untilWritten(SILENCE_MS), /no write was acknowledged/);
}

export const restoredBackup: Drill = {
  name: 'restored-backup',
  claim: 'a cluster that has lost all volumes is restored from a backup, and its other members join automatically',
  isSmooth: false,
  async run(context) {
    const { set } = context;
    await context.begin();
    // The workload stops before the backup, so the restored cluster must have every key.
    assert.deepEqual((await context.verify()).violations, []);
    const before = await keysAt(set.pod(1).clientUrl);
    const backup = join(context.folder, 'backup.db');
    await writeFile(backup, await backUp({ clientUrls: [set.pod(1).clientUrl] }));
    await set.scale(0);
    for (const number of [0, 1, 2]) await set.loseVolume(number);
    await set.restore(0, backup);
    await set.scale(3);
    await set.untilReady();
    await untilVoters(set.pods);
    await resumeWorkload(context, before);
  },
};

const ALL = { key: Buffer.from([0]), rangeEnd: Buffer.from([0]) } as const;

/** Returns all keys that have no lease, with their values and revisions. */
async function keysAt(clientUrl: string): Promise<unknown> {
  const answer = await callAt(clientUrl, 'Range', RangeRequest.encode(RangeRequest.fromPartial(ALL)));
  return RangeResponse.decode(answer)
    .kvs.filter(({ lease }) => lease === 0n)
    .map(({ key, value, modRevision }) => `${key.toString()} ${value.toString()} ${modRevision}`);
}

async function callAt(clientUrl: string, method: string, message: { finish(): Uint8Array }): Promise<Buffer> {
  const client = new RawClient(new URL(clientUrl).host);
  const answer = await client.call(`/etcdserverpb.KV/${method}`, message.finish());
  client.close();
  assert(answer.ok, `${clientUrl} answers`);
  return answer.bytes;
}

export const newMachines: Drill = {
  name: 'new-machines',
  claim: 'all members move to new machines with empty volumes, one by one, and no call fails',
  isSmooth: true,
  async run(context) {
    const { set } = context;
    const load = await context.begin();
    for (const number of [2, 1, 0]) {
      await set.delete(number, { withVolume: true });
      await set.untilReady([number]);
      await load.untilWritten();
    }
    await untilVoters(set.pods);
  },
};

const FORCED = '--force-new-cluster';

export const forceNewCluster: Drill = {
  name: 'force-new-cluster',
  claim: `${FORCED} recovers from the last volume, and is harmless if it stays set`,
  isSmooth: false,
  async run(context) {
    const { set } = context;
    const before = await loseTwoVolumes(context);
    await set.scale(1);
    await set.update(withArguments(set.spec, FORCED));
    await set.schedule(1, 2);
    await set.scale(3);
    await set.untilReady();
    await untilVoters(set.pods);
    const load = await resumeWorkload(context, before);
    await set.update(set.spec);
    await untilVoters(set.pods);
    await load.untilWritten();
  },
};

export const lateOption: Drill = {
  name: 'late-option',
  claim: `${FORCED} is harmless on a member that joined the recovered cluster before it got the flag`,
  isSmooth: false,
  async run(context) {
    const { set } = context;
    const before = await loseTwoVolumes(context);
    // Pods 1 and 2 have empty volumes and wait to join.
    await set.schedule(1, 2);
    const old = set.pod(2);
    // The update waits for pod 2, which waits for pod 0. An operator must delete pod 0 to unblock it.
    const deleteFirst = async (): Promise<void> => {
      await until('the update to begin', TIMEOUT_MS, async () =>
        set.pods.length === 3 && !set.pods.includes(old) ? true : undefined,
      );
      await set.delete(0);
    };
    await Promise.all([set.update(withArguments(set.spec, FORCED)), deleteFirst()]);
    await untilVoters(set.pods);
    await resumeWorkload(context, before);
  },
};

/** Runs and checks a workload, and loses the volumes of pods 1 and 2. Returns the keys, all of which pod 0 has. */
async function loseTwoVolumes(context: DrillContext): Promise<unknown> {
  const { set } = context;
  await context.begin();
  // The check needs the history, which the recovery compacts.
  assert.deepEqual((await context.verify()).violations, []);
  const keys = await keysAt(set.pod(0).clientUrl);
  await set.lose(1, 2);
  for (const number of [1, 2]) await set.loseVolume(number);
  return keys;
}

/** Asserts that every pod of a recovered cluster has `keys`, and starts a new workload. */
async function resumeWorkload(context: DrillContext, keys: unknown): Promise<Load> {
  const { set } = context;
  for (const pod of set.pods) assert.deepEqual(await keysAt(pod.clientUrl), keys, pod.name);
  // A new workload expects an empty store.
  await callAt(set.pod(0).clientUrl, 'DeleteRange', DeleteRangeRequest.encode(DeleteRangeRequest.fromPartial(ALL)));
  return context.load();
}
