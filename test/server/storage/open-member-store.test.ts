/** Tests that a member opens only its own data directory, and leaves a rejected directory unchanged. */
import { beforeEach, describe, expect, test } from 'vitest';
import { bytesFrom, byteStringFrom } from '../../../server/lib/bytes.ts';
import { appliedSubkey, memberSubkey, stateKey } from '../../../server/storage/codec/keys.ts';
import { MemoryIdentityFile } from '../../../server/storage/data-dir/identity.ts';
import { EngineError } from '../../../server/storage/engine/engine.ts';
import { readLog } from '../../../server/storage/log/read-log.ts';
import { startLog } from '../../../server/storage/store-disk.ts';
import { openMemberStore } from '../../../server/storage/open-member-store.ts';
import { CrashDisk } from './crash-disk.ts';
import { CLUSTER, CONF, failureOf, MEMBER, openStore, type OpenOptions } from './member-kit.ts';

let disk: CrashDisk;
let identityFile: MemoryIdentityFile;

beforeEach(async () => {
  disk = new CrashDisk();
  identityFile = new MemoryIdentityFile();
  const store = await openStore(disk.mount(), { identityFile });
  await store.load();
  await store.close();
});

async function refusal(options: OpenOptions = {}): Promise<Error> {
  const content = () =>
    [...disk.table.entries('\0', '\xff'), ...disk.files].map(([name, bytes]) => [name, bytes.toString('latin1')]);
  const before = content();
  const failure = await failureOf(openStore(disk.mount(), { identityFile, ...options }));
  expect(content()).toEqual(before);
  // The failed open must have released the lock.
  const next = disk.newEngine();
  await next.open();
  await next.close();
  return failure;
}

test('openMemberStore rejects the directory of another cluster or member, and reports the IDs', async () => {
  const cluster = await refusal({ clusterId: 0xbadn });
  expect(cluster).toMatchObject({ name: 'DataDirectoryError', code: 'WRONG_CLUSTER' });
  expect(cluster.message).toContain(CLUSTER.toString(16));
  expect(cluster.message).toContain('bad');
  const member = await refusal({ memberId: 0xbadn });
  expect(member).toMatchObject({ name: 'DataDirectoryError', code: 'WRONG_MEMBER' });
  expect(member.message).toContain(MEMBER.toString(16));
});

test('a member that restarts right after bootstrap keeps its stored member ID, even if another ID is configured', async () => {
  disk = new CrashDisk();
  const options = { identityFile: new MemoryIdentityFile(), name: 'me' };
  const named = { id: MEMBER, name: 'a.test:2', peerUrls: ['http://a.test:2'], clientUrls: [] };
  const bootstrap = { conf: CONF, members: [named] };
  const first = await openMemberStore({
    ...options,
    ...disk.mount(),
    identity: { clusterId: CLUSTER, memberId: MEMBER },
    bootstrap,
  });
  await first.close();
  const next = await openMemberStore({
    ...options,
    ...disk.mount(),
    identity: { clusterId: 1n, memberId: 2n },
    bootstrap,
  });
  expect((await next.load()).memberId).toBe(MEMBER);
  await next.close();
});

test('openMemberStore rejects an empty database if identity.json shows that the directory was already initialized', async () => {
  disk.tamper(disk.table.entries('\0').map(([key]) => ({ type: 'del', key: bytesFrom(key) })));
  expect(await refusal()).toMatchObject({ code: 'ENGINE_EMPTIED' });
});

test('openMemberStore rejects an existing database whose identity.json (cluster and member ID) is missing', async () => {
  expect(await refusal({ identityFile: new MemoryIdentityFile() })).toMatchObject({ code: 'IDENTITY_MISSING' });
});

test.each(['log', 'state'])(
  'openMemberStore rejects a %s that is all that remains of a data directory',
  async (part) => {
    disk = part === 'log' ? new CrashDisk(undefined, undefined, disk.files) : new CrashDisk(undefined, disk.table);
    expect(await refusal({ identityFile: new MemoryIdentityFile() })).toMatchObject({ code: 'IDENTITY_MISSING' });
  },
);

test('openMemberStore rejects an identity file that does not match the database', async () => {
  const text = (await identityFile.read())?.replace(CLUSTER.toString(16), 'bad');
  const failure = await refusal({ identityFile: new MemoryIdentityFile(text), clusterId: 0xbadn });
  expect(failure).toMatchObject({ code: 'WRONG_CLUSTER' });
});

test('openMemberStore rejects a database of a newer format', async () => {
  const { metadata, hardState } = await readLog(disk.mount().logFolder);
  await startLog(disk.mount(), { metadata: { ...metadata, format: 3 }, hardState });
  expect(await refusal()).toMatchObject({ code: 'FORMAT_UNKNOWN' });
});

describe('openMemberStore reports corruption', () => {
  const key = stateKey(1, appliedSubkey);

  test('if the log is missing', async () => {
    disk.files.clear();
    expect(await refusal()).toMatchObject({
      name: 'StorageCorruptionError',
      message: 'memory has no segment of the log',
    });
  });

  test('if the applied point is missing', async () => {
    disk.tamper([{ type: 'del', key }]);
    expect(await refusal()).toMatchObject({ name: 'StorageCorruptionError', message: 'the applied point is missing' });
  });

  test('if the applied point has a bit flip or is truncated', async () => {
    const good = disk.table.get(byteStringFrom(key)) ?? expect.unreachable();
    for (let offset = 0; offset < good.length; offset += 1) {
      const flipped = Buffer.from(good);
      flipped.writeUInt8(good.readUInt8(offset) ^ 0x10, offset);
      for (const value of [flipped, good.subarray(0, offset)]) {
        disk.tamper([{ type: 'put', key, value }]);
        expect((await refusal()).name).toBe('StorageCorruptionError');
      }
    }
  });

  test('if the applied point holds the value of another record', async () => {
    const value = disk.table.get(byteStringFrom(stateKey(1, memberSubkey(MEMBER)))) ?? expect.unreachable();
    disk.tamper([{ type: 'put', key, value }]);
    expect((await refusal()).name).toBe('StorageCorruptionError');
  });
});

test('openMemberStore fails with LOCKED while the store is open elsewhere', async () => {
  const running = await openStore(disk.mount(), { identityFile });
  const failure = await failureOf(openStore(disk.mount(), { identityFile }));
  expect(failure).toMatchObject({ name: 'EngineError', code: 'LOCKED' });
  await running.close();
});

test.each(['write', 'flush', 'append'] as const)(
  'openMemberStore fails and closes the engine if the first %s fails',
  async (step) => {
    disk = new CrashDisk();
    disk.failNext(step, new EngineError('IO', 'the disk is gone'));
    const failing = disk.mount();
    expect(await failureOf(openStore(failing))).toMatchObject({ name: 'EngineError', code: 'IO' });
    expect(await failureOf(failing.engine.get(Buffer.from('k')))).toMatchObject({ code: 'CLOSED' });
  },
);
