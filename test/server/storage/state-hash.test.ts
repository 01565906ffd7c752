/** Tests that the state hash is independent of batching, restarts and compaction, and changes with any difference. */
import { describe, expect, it } from 'vitest';
import type { SessionOutcome, StateWrite } from '../../../server/state/model/result.ts';
import { MemoryIdentityFile } from '../../../server/storage/data-dir/identity.ts';
import type { MemberStore } from '../../../server/storage/member-store.ts';
import { openMemberStore } from '../../../server/storage/open-member-store.ts';
import { StateHashes } from '../../../server/storage/state-hash.ts';
import { CrashDisk } from './crash-disk.ts';
import {
  allChunks,
  applied,
  CLUSTER,
  entries,
  hard,
  kv,
  MEMBER,
  MEMBERS,
  openStore,
  putRevision,
  tombstone,
} from './member-kit.ts';

const PUT: SessionOutcome = { ok: true, result: { kind: 'put', prevKv: undefined } };

function reply(sequence: number, outcome = PUT): StateWrite {
  return {
    kind: 'putReply',
    reply: { session: 3, sequence, settled: 0, contactMs: 5, revision: 8 + sequence, outcome },
  };
}

function refusal(detail: string): SessionOutcome {
  return { ok: false, code: 'LEASE_NOT_FOUND', detail };
}

const [member] = MEMBERS;
if (member === undefined) throw new Error('no member');
const lease = { id: -5n, ttlMs: 9000, remainingMs: 0, grantedIndex: 4 };
const session = { id: 3, clientName: 'c', ttlMs: 300_000, settled: 0, applied: 0, contactMs: 5, user: 0 };
const request = {
  attempt: 'a',
  names: ['n'],
  owner: 'o',
  lease: -5n,
  mode: 'exclusive',
  weight: 1,
  capacity: 0,
} as const;
const grant = { ...request, priority: 0, lockDelayMs: 0, tokens: 1, metadata: '', value: '', place: 7, isFirst: false };

/** One write of each kind, or several if they are hashed differently. */
const WRITES: readonly StateWrite[] = [
  putRevision(2),
  tombstone(3),
  { kind: 'deleteRevision', revision: { main: 2, sub: 0 } },
  { kind: 'compacted', revision: 2 },
  { kind: 'member', member },
  { kind: 'putLease', lease },
  { kind: 'deleteLease', id: lease.id },
  { kind: 'sessionClock', clock: { timeMs: 2 ** 40, lastId: 3 } },
  { kind: 'putSession', session },
  { kind: 'deleteSession', id: 3 },
  reply(1),
  reply(2, refusal('lease 7')),
  reply(3, { ok: true, result: { kind: 'put', prevKv: kv('k', 'v', 2) } }),
  { kind: 'deleteReply', session: 3, sequence: 1 },
  { kind: 'grantClock', clock: { lastPlace: 7, lastToken: 8, changes: 9 } },
  { kind: 'putGrant', entry: { ...grant, cameMs: 1, grantedMs: 0, token: 0, slots: [], barsUntilMs: 0 } },
  { kind: 'deleteGrant', place: 7 },
  { kind: 'authSettings', settings: { isEnabled: true, revision: 1, lastId: 2, tokenKey: 'k' } },
  { kind: 'putUser', user: { name: 'u', id: 1, login: 2, password: 'p', roles: [] } },
  { kind: 'deleteUser', name: 'u' },
  { kind: 'putRole', role: { name: 'r', permissions: [] } },
  { kind: 'deleteRole', name: 'r' },
  { kind: 'putAlarm', alarm: { member: 1n, type: 'noSpace', isOwn: true } },
  { kind: 'deleteAlarm', alarm: { member: 1n, type: 'noSpace', isOwn: true } },
];

/** The hash term of each write. Changing one would make members of different releases report divergence. */
const RELEASED_HASHES: readonly (readonly [StateWrite['kind'], number])[] = [
  ['putRevision', 3_994_195_780],
  ['putRevision', 249_927_568],
  ['deleteRevision', 2_663_089_364],
  ['compacted', 2_609_387_984],
  ['member', 2_755_615_542],
  ['putLease', 1_264_978_966],
  ['deleteLease', 3_466_279_830],
  ['sessionClock', 3_323_070_047],
  ['putSession', 1_502_660_442],
  ['deleteSession', 1_886_808_847],
  ['putReply', 2_810_389_369],
  ['putReply', 3_824_984_961],
  ['putReply', 3_121_111_522],
  ['deleteReply', 2_246_107_056],
  ['grantClock', 2_308_261_436],
  ['putGrant', 3_898_501_468],
  ['deleteGrant', 4_044_363_738],
  ['authSettings', 3_386_055_159],
  ['putUser', 2_752_540_141],
  ['deleteUser', 3_877_698_413],
  ['putRole', 1_977_645_373],
  ['deleteRole', 215_397_191],
  ['putAlarm', 3916435883],
  ['deleteAlarm', 1633760513],
];

interface Disk {
  readonly disk: CrashDisk;
  readonly identityFile: MemoryIdentityFile;
}

function newDisk(): Disk {
  return { disk: new CrashDisk(), identityFile: new MemoryIdentityFile() };
}

async function open({ disk, identityFile }: Disk, entryCount = 0): Promise<MemberStore> {
  const store = await openStore(disk.mount(), { identityFile });
  await store.load();
  if (entryCount > 0) await store.save({ hardState: hard(1, entryCount), entries: entries(1, entryCount, 1) });
  return store;
}

/** Applies the writes of each entry in `written`, with `perBatch` entries per save. */
async function apply(store: MemberStore, written: readonly (readonly StateWrite[])[], perBatch: number): Promise<void> {
  for (let from = store.hashes.index; from < written.length; from += perBatch) {
    const batch = written.slice(from, from + perBatch);
    let writes = 0;
    const ends = batch.map((some, place) => ({ writes: (writes += some.length), revision: 1 + from + place }));
    const point = applied(from + batch.length, 1);
    await store.save({ state: { writes: batch.flat(), ends, applied: point } });
  }
}

async function hashOf(written: readonly (readonly StateWrite[])[], perBatch = 1): Promise<number> {
  const store = await open(newDisk(), written.length);
  await apply(store, written, perBatch);
  return store.hashes.latest.sum;
}

describe('the incremental state hash (which detects diverged members)', () => {
  const each = WRITES.map((write) => [write]);

  it('is the same at each index, however the writes are batched, and after a restart', async () => {
    const one = await open(newDisk(), each.length);
    await apply(one, each, 1);
    const disk = newDisk();
    const other = await open(disk, each.length);
    await apply(other, each.slice(0, 14), 7);
    await other.close();
    const again = await open(disk);
    await apply(again, each, 5);
    expect(again.hashes.latest).toEqual(one.hashes.latest);
    for (let index = 14; index <= each.length; index += 1) expect(again.hashes.at(index)).toEqual(one.hashes.at(index));
    expect(again.hashes.at(13)).toBeUndefined();
    expect(one.hashes.revisionAt(9)).toBe(9);
  });

  it('changes with every kind of write', async () => {
    const store = await open(newDisk(), each.length);
    await apply(store, each, 4);
    const sums = Array.from({ length: each.length + 1 }, (_, index) => store.hashes.at(index)?.sum);
    expect(new Set(sums).size).toBe(each.length + 1);
  });

  it('distinguishes minimally different values, replies and counters', async () => {
    const pairs: readonly (readonly [StateWrite, StateWrite])[] = [
      [putRevision(2, 0, 'k', 'a'), putRevision(2, 0, 'k', 'b')],
      [reply(1), reply(1 + 2 ** 32)],
      [reply(1), reply(1, refusal(''))],
      [
        { kind: 'grantClock', clock: { lastPlace: 1, lastToken: 2, changes: 3 } },
        { kind: 'grantClock', clock: { lastPlace: 2, lastToken: 1, changes: 3 } },
      ],
    ];
    for (const [a, b] of pairs) expect(await hashOf([[a]])).not.toBe(await hashOf([[b]]));
  });

  it('ignores error message texts, which may change between releases', async () => {
    expect(await hashOf([[reply(1, refusal('lease 7'))]])).toBe(
      await hashOf([[reply(1, refusal('there is no lease 7'))]]),
    );
  });

  it('ignores member names and the order of peer URLs, but not member removal', async () => {
    const other = { ...member, name: 'else', peerUrls: ['http://b', 'http://a'] };
    const one = { ...member, peerUrls: ['http://a', 'http://b'] };
    expect(await hashOf([[{ kind: 'member', member: other }]])).toBe(await hashOf([[{ kind: 'member', member: one }]]));
    const removed = { ...other, isRemoved: true } as const;
    expect(await hashOf([[{ kind: 'member', member: removed }]])).not.toBe(
      await hashOf([[{ kind: 'member', member: one }]]),
    );
  });

  it('starts from a unique baseline ID on a member that joins an existing cluster', async () => {
    const origins = new Set<number>();
    for (const memberId of [MEMBER, 2n]) {
      const disk = new CrashDisk();
      const identityFile = new MemoryIdentityFile();
      for (let boot = 1; boot <= 2; boot += 1) {
        const bootstrap = { conf: { voters: [], learners: [] }, members: MEMBERS };
        const identity = { clusterId: CLUSTER, memberId };
        const store = await openMemberStore({ ...disk.mount(), identityFile, identity, bootstrap });
        await store.load();
        origins.add(store.hashes.latest.origin);
        await store.close();
      }
    }
    expect(origins.size).toBe(4);
    expect([...origins].every((origin) => origin > 0 && Number.isSafeInteger(origin))).toBe(true);
    expect((await open(newDisk())).hashes.latest).toEqual({ origin: 0, sum: 0 });
  });

  it('has the same value for each kind of write as in the last release', async () => {
    const sums = await Promise.all(each.map(async (written) => [written[0]?.kind, await hashOf([written])]));
    expect(sums).toEqual(RELEASED_HASHES);
  });

  it('is transferred with a snapshot', async () => {
    const sender = await open(newDisk(), each.length);
    await apply(sender, each, 3);
    const disk = newDisk();
    const receiver = await open(disk);
    const writer = await receiver.receiveSnapshot();
    for (const chunk of await allChunks(sender)) await writer.writeChunk(chunk);
    await receiver.installSnapshot(await writer.finish(), hard(1, each.length));
    expect(receiver.hashes.latest).toEqual(sender.hashes.latest);
    await receiver.close();
    expect((await open(disk)).hashes.latest).toEqual(sender.hashes.latest);
  });
});

describe("a member's history of state hashes by log index", () => {
  const entry = (term: number): readonly [readonly number[], readonly { writes: number; revision: number }[]] => [
    [term],
    [{ writes: 1, revision: 1 }],
  ];

  it('can be aligned with the hash of another member at one index, and then matches at the other indexes too', () => {
    const old = new StateHashes();
    for (const [index, term] of [5, 2 ** 32 - 1, 7, 9].entries()) old.add(...entry(term), index + 1);
    const young = new StateHashes();
    young.restart({ index: 2, revision: 1 }, { origin: 8, sum: 0 });
    young.add(...entry(7), 3);
    young.add(...entry(9), 4);
    expect(young.at(3)).toEqual({ origin: 8, sum: 7 });
    young.follow(3, old.at(3) ?? { origin: 0, sum: 0 });
    for (const index of [2, 3, 4]) expect(young.at(index)).toEqual(old.at(index));
    old.add(...entry(1), 5);
    young.add(...entry(1), 5);
    expect(young.latest).toEqual(old.latest);
  });

  it('retains the hashes of the last 8,192 indexes', () => {
    const sums = new StateHashes();
    for (let index = 1; index <= 10_000; index += 1) sums.add(...entry(1), index);
    expect(sums.at(10_000 - 8191)).toEqual({ origin: 0, sum: 10_000 - 8191 });
    expect(sums.at(10_000 - 8192)).toBeUndefined();
    expect(sums.at(10_001)).toBeUndefined();
  });
});
