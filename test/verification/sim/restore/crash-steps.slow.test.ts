/** Crashes a member at every step of the operations that replace its state or a part of its log, and starts it again. */
import { describe, expect, it } from 'vitest';
import { forceNewCluster } from '../../../../server/bootstrap/force-new-cluster.ts';
import { FEATURE_LEVEL } from '../../../../server/lib/feature-level.ts';
import { silentLogger } from '../../../../server/lib/logger.ts';
import { seededRandom } from '../../../../server/lib/random.ts';
import { rebuildState } from '../../../../server/node/apply/rebuild.ts';
import { replayCommitted } from '../../../../server/node/apply/replay.ts';
import { encodeCommand } from '../../../../server/node/codec/command-codec.ts';
import { encodeBatch } from '../../../../server/node/codec/entry-batch.ts';
import type { Entry } from '../../../../server/raft/types.ts';
import { readIdentity } from '../../../../server/storage/data-dir/identity.ts';
import { openMemberStore } from '../../../../server/storage/open-member-store.ts';
import { type CutKind, VirtualDisk } from '../../../../testing/virtual/disk.ts';
import { drive } from '../../../../testing/virtual/event-loop.ts';
import { SimIdentityFile } from '../../../../testing/virtual/identity-file.ts';
import { SimProcess } from '../../../../testing/virtual/process.ts';
import { VirtualTime } from '../../../../testing/virtual/time.ts';
import { put } from '../../../server/node/requests.ts';

const CLUSTER_ID = 77n;
const VOTERS = [1n, 2n, 3n];
/** Undefined stands for a kill. */
const CRASHES: readonly (CutKind | undefined)[] = [undefined, 'none', 'all', 'first', 'last', 'some'];

type Started = Awaited<ReturnType<Member['start']>>;

class Member {
  /** The number of crash points that the process passes before it ends. */
  stepsLeft = Infinity;
  readonly disk: VirtualDisk;
  process: SimProcess;
  readonly #time: VirtualTime;
  readonly #identityFile = new SimIdentityFile();

  constructor(time: VirtualTime, seed: number) {
    const none = (): undefined => undefined;
    const reached = (): void => {
      this.stepsLeft -= 1;
      if (this.stepsLeft < 0) this.process.end();
    };
    const latencies = { writeMs: () => 1, syncMs: () => 3, readMs: () => 1 };
    const behavior = { ...latencies, writeError: none, syncError: none, readOvertaken: none, reached };
    const segmentSizes = { segmentBytes: 1024, reservedBytes: 256 };
    this.disk = new VirtualDisk({ time, behavior, random: seededRandom(seed), segmentSizes });
    this.#time = time;
    this.process = this.#newProcess();
  }

  /** Ends the previous process, and loads the store in a new one. */
  async start() {
    this.process.end();
    this.process = this.#newProcess();
    const identityFile = this.#identityFile.as(this.process, this.disk);
    const store = await openMemberStore({
      ...this.disk.mount(this.process),
      identityFile,
      identity: { clusterId: CLUSTER_ID, memberId: 1n },
      name: 'm1',
      bootstrap: {
        conf: { voters: VOTERS, learners: [] },
        members: VOTERS.map((id) => ({ id, name: `m${id}`, peerUrls: [], clientUrls: [] })),
      },
    });
    const stored = await store.load();
    const machine = await rebuildState(store);
    const loaded = await replayCommitted(stored, { store, machine, knownLevel: FEATURE_LEVEL });
    return { store, loaded, machine, identityFile };
  }

  /** Stores `count` entries that each put a key, and restarts. The state of the committed ones is then unflushed. */
  async startWith(count: number, commit: number): Promise<Started> {
    const { store } = await this.start();
    for (let index = 1; index <= count; index += 1) {
      const command = encodeCommand({ member: 1n, boot: 1, seq: index }, put(`key ${index}`, 'value'));
      const entry: Entry = { kind: 'normal', term: 1, index, data: encodeBatch([command]) };
      await store.save({ hardState: { term: 1, vote: 0n, commit: Math.min(index, commit) }, entries: [entry] });
    }
    return this.start();
  }

  #newProcess(): SimProcess {
    return new SimProcess(this.#time, { ran: () => undefined }, { rate: 1000, start: 0 });
  }
}

/** Runs all events. Resolves with undefined if `work` is still pending then, because its process has ended. */
async function settle<T>(time: VirtualTime, work: Promise<T>): Promise<T | undefined> {
  const settled = Promise.allSettled([work]);
  await drive(() => {
    const event = time.take();
    event?.();
    return event !== undefined;
  });
  const [result] = await Promise.race([settled, Promise.resolve([])]);
  if (result?.status === 'rejected') throw result.reason;
  return result?.value;
}

/**
 * Crashes `operation` at each of its steps in each way, on a member with 8 entries of which 5 are committed. Returns the
 * descriptions of the restarted member, by whether the operation had resolved.
 */
async function outcomesOf(
  time: VirtualTime,
  operation: (started: Started) => Promise<unknown>,
): Promise<{ interrupted: string[]; resolved: string[] }> {
  const [interrupted, resolved] = [new Set<string>(), new Set<string>()];
  for (let step = 0, isLast = false; !isLast; step += 1) {
    for (const [place, crash] of CRASHES.entries()) {
      const member = new Member(time, step * CRASHES.length + place);
      const started = (await settle(time, member.startWith(8, 5))) ?? expect.fail('the member does not start');
      member.stepsLeft = step;
      const outcomes = await settle(
        time,
        operation(started).then(() => resolved),
      );
      isLast = !member.process.isEnded;
      member.process.end();
      member.disk.crash(crash);
      member.stepsLeft = Infinity;
      const outcome = await settle(time, member.start().then(describeMember)).catch(String);
      (outcomes ?? interrupted).add(outcome ?? 'the start hangs');
    }
  }
  return { interrupted: [...interrupted].sort(), resolved: [...resolved] };
}

async function describeMember({ store, loaded, identityFile }: Started): Promise<string> {
  const { clusterId, logStart, entries, applied } = loaded;
  const identity = await readIdentity(identityFile);
  expect(identity?.clusterId).toBe(clusterId);
  const stored = await rebuildState(store);
  return [
    clusterId === CLUSTER_ID ? 'old cluster' : 'new cluster',
    `log ${logStart.index} to ${logStart.index + entries.length}`,
    `applied ${applied.index}`,
    `${stored.keyCount} keys`,
    `${stored.members().length} members`,
  ].join(', ');
}

describe('a crash at any step of', () => {
  const before = 'old cluster, log 0 to 8, applied 5, 5 keys, 3 members';

  it('the installation of a snapshot leaves the old state or the snapshot', async () => {
    const time = new VirtualTime();
    const leader = (await settle(time, new Member(time, 0).startWith(20, 20))) ?? expect.fail('no leader');
    const outcomes = await outcomesOf(time, async ({ store }) => {
      const [reader, writer] = [await leader.store.openSnapshot(), await store.receiveSnapshot()];
      for (let chunk = await reader.nextChunk(); chunk !== undefined; chunk = await reader.nextChunk())
        await writer.writeChunk(chunk);
      await store.installSnapshot(await writer.finish(), { term: 1, vote: 0n, commit: 20 });
    });
    const after = 'old cluster, log 20 to 20, applied 20, 20 keys, 3 members';
    expect(outcomes).toEqual({ interrupted: [before, after], resolved: [after] });
  });

  it('a shorter append leaves the old suffix of the log or the new one', async () => {
    const entries: Entry[] = [{ kind: 'noop', term: 2, index: 6, data: Buffer.alloc(0) }];
    const outcomes = await outcomesOf(new VirtualTime(), ({ store }) =>
      store.save({ hardState: { term: 2, vote: 0n, commit: 5 }, entries }),
    );
    const after = 'old cluster, log 0 to 6, applied 5, 5 keys, 3 members';
    expect(outcomes).toEqual({ interrupted: [after, before], resolved: [after] });
  });

  it('a forced recovery leaves the old cluster or the new one', async () => {
    const outcomes = await outcomesOf(new VirtualTime(), async (started) =>
      forceNewCluster({
        ...started,
        identity: (await readIdentity(started.identityFile)) ?? expect.fail('no identity'),
        nowMs: Date.UTC(2027, 0),
        isWanted: true,
        findLivePeer: async () => undefined,
        logger: silentLogger,
      }),
    );
    const after = 'new cluster, log 9 to 9, applied 9, 8 keys, 1 members';
    expect(outcomes).toEqual({ interrupted: [after, before], resolved: [after] });
  });
});

it('a member that restarts after a power cut has a higher boot count', async () => {
  const time = new VirtualTime();
  const member = new Member(time, 0);
  const first = await settle(time, member.start());
  member.process.end();
  member.disk.crash('none');
  const second = await settle(time, member.start());
  expect([first?.loaded.boot, second?.loaded.boot]).toEqual([1, 2]);
});
