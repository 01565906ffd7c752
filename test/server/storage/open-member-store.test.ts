/** Tests that a member opens only its own data directory, and leaves a rejected directory unchanged. */
import { beforeEach, describe, expect, test } from 'vitest';
import { byteStringFrom } from '../../../server/lib/bytes.ts';
import type { Engine } from '../../../server/storage/engine/engine.ts';
import { GuardedEngine } from '../../../server/storage/engine/guarded-engine.ts';
import { MemoryIdentityFile } from '../../../server/storage/data-dir/identity.ts';
import { everyKey, metaKey } from '../../../server/storage/codec/keys.ts';
import { MemoryDisk } from '../../../server/storage/engine/memory-disk.ts';
import { MemoryEngine } from '../../../server/storage/engine/memory-engine.ts';
import { metaPut } from '../../../server/storage/codec/record-ops.ts';
import { openMemberStore } from '../../../server/storage/open-member-store.ts';
import { CLUSTER, CONF, failureOf, MEMBER, openStore, SYNC, type OpenOptions } from './member-kit.ts';

let disk: MemoryDisk;
let identityFile: MemoryIdentityFile;

beforeEach(async () => {
  disk = new MemoryDisk();
  identityFile = new MemoryIdentityFile();
  const store = await openStore(new MemoryEngine(disk), { identityFile });
  await store.load();
  await store.close();
});

async function refusal(options: OpenOptions = {}, engine: Engine = new MemoryEngine(disk)): Promise<Error> {
  const before = [...disk.table.entries('\0', '\xff')].join();
  const failure = await failureOf(openStore(engine, { identityFile, ...options }));
  expect([...disk.table.entries('\0', '\xff')].join()).toBe(before);
  // The failed open must have released the lock.
  const next = new MemoryEngine(disk);
  await next.open();
  await next.close();
  return failure;
}

async function change(work: (engine: Engine) => Promise<void>): Promise<void> {
  const engine = new MemoryEngine(disk);
  await engine.open();
  await work(engine);
  await engine.close();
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
  const options = { engine: new MemoryEngine(), identityFile: new MemoryIdentityFile(), name: 'me' };
  const named = { id: MEMBER, name: 'a.test:2', peerUrls: ['http://a.test:2'], clientUrls: [] };
  const bootstrap = { conf: CONF, members: [named] };
  const first = await openMemberStore({ ...options, identity: { clusterId: CLUSTER, memberId: MEMBER }, bootstrap });
  await first.close();
  const engine = new MemoryEngine(options.engine.disk);
  const next = await openMemberStore({ ...options, engine, identity: { clusterId: 1n, memberId: 2n }, bootstrap });
  expect((await next.load()).memberId).toBe(MEMBER);
  await next.close();
});

test('openMemberStore rejects the directory of another engine before opening it', async () => {
  const text = (await identityFile.read())?.replace('memory', 'classic-level');
  const engine = new MemoryEngine(disk);
  const failure = await failureOf(openStore(engine, { identityFile: new MemoryIdentityFile(text) }));
  expect(failure).toMatchObject({ code: 'WRONG_ENGINE' });
  expect(failure.message).toContain('--storage-engine classic-level');
  await engine.open();
  await engine.close();
});

test('openMemberStore rejects an empty database if identity.json shows that the directory was already initialized', async () => {
  await change(async (engine) => {
    const iterator = engine.iterate(everyKey);
    const pairs = await iterator.next(100);
    await iterator.close();
    await engine.write(
      pairs.map(([key]) => ({ type: 'del', key })),
      SYNC,
    );
  });
  expect(await refusal()).toMatchObject({ code: 'ENGINE_EMPTIED' });
});

test('openMemberStore rejects an existing database whose identity.json (cluster and member ID) is missing', async () => {
  expect(await refusal({ identityFile: new MemoryIdentityFile() })).toMatchObject({ code: 'IDENTITY_MISSING' });
});

test('openMemberStore rejects an identity file that does not match the database', async () => {
  const text = (await identityFile.read())?.replace(CLUSTER.toString(16), 'bad');
  const failure = await refusal({ identityFile: new MemoryIdentityFile(text), clusterId: 0xbadn });
  expect(failure).toMatchObject({ code: 'WRONG_CLUSTER' });
});

test('openMemberStore rejects a database of a newer format', async () => {
  const payload = Buffer.alloc(20);
  payload.writeUInt32BE(3);
  await change((engine) => engine.write([metaPut(metaKey.identity, payload)], SYNC));
  expect(await refusal()).toMatchObject({ code: 'FORMAT_UNKNOWN' });
});

describe('openMemberStore reports corruption', () => {
  const records = Object.entries(metaKey);

  test.each(records)('if the %s record is missing', async (_, key) => {
    await change((engine) => engine.write([{ type: 'del', key }], SYNC));
    const failure = await refusal();
    expect(failure.name).toBe('StorageCorruptionError');
    expect(failure.message).toContain('is missing');
  });

  test.each(records)('if the %s record has a bit flip or is truncated', async (_, key) => {
    const good = disk.table.get(byteStringFrom(key)) ?? Buffer.alloc(0);
    for (let offset = 0; offset < good.length; offset += 1) {
      const flipped = Buffer.from(good);
      flipped.writeUInt8(good.readUInt8(offset) ^ 0x10, offset);
      for (const value of [flipped, good.subarray(0, offset)]) {
        await change((engine) => engine.write([{ type: 'put', key, value }], SYNC));
        expect((await refusal()).name).toBe('StorageCorruptionError');
      }
    }
  });

  test.each(records)('if the %s record holds the value of another record', async (name, key) => {
    const other = name === 'boot' ? metaKey.identity : metaKey.boot;
    const value = disk.table.get(byteStringFrom(other)) ?? Buffer.alloc(0);
    await change((engine) => engine.write([{ type: 'put', key, value }], SYNC));
    expect((await refusal()).name).toBe('StorageCorruptionError');
  });
});

test('openMemberStore fails with LOCKED while the store is open elsewhere', async () => {
  const running = await openStore(new MemoryEngine(disk), { identityFile });
  const failure = await failureOf(openStore(new MemoryEngine(disk), { identityFile }));
  expect(failure).toMatchObject({ name: 'EngineError', code: 'LOCKED' });
  await running.close();
});

test('openMemberStore fails and closes the engine if it cannot write', async () => {
  const failing = new GuardedEngine({
    name: 'memory',
    open: async () => undefined,
    close: async () => undefined,
    write: () => Promise.reject(new Error('the disk is gone')),
    getMany: async (keys) => keys.map(() => undefined),
    iterate: () => ({ next: async () => [], close: async () => undefined }),
    compactRange: async () => undefined,
    allocatedBytes: async () => 0,
    checkFiles: async () => undefined,
  });
  const failure = await failureOf(openStore(failing));
  expect(failure).toMatchObject({ name: 'EngineError', code: 'IO' });
  expect(await failureOf(failing.get(Buffer.from('k')))).toMatchObject({ code: 'CLOSED' });
});
