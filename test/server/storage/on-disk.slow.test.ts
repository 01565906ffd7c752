/** Tests both production engines on a real disk: locking, lost files, and corrupt or unwritten WAL blocks. */
import { spawn, type ChildProcessByStdio } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Readable } from 'node:stream';
import { fileURLToPath } from 'node:url';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { createEngine } from '../../../server/storage/choose-engine.ts';
import { openDataDirectory } from '../../../server/storage/data-dir/data-directory.ts';
import type { Engine } from '../../../server/storage/engine/engine.ts';
import type { MemberStore } from '../../../server/storage/member-store.ts';
import { openMemberStore } from '../../../server/storage/open-member-store.ts';
import { drain, expectCode } from './engine/engine.contract.ts';
import {
  applied,
  CLUSTER,
  CONF,
  dumpMember,
  ENGINES,
  entry,
  failureOf,
  hard,
  MEMBER,
  MEMBERS,
  putRevision,
  SYNC,
} from './member-kit.ts';
import { needsRocksdb } from '../../harness/rocksdb.ts';
import { copyRunning } from '../../harness/running-copy.ts';

type Name = (typeof ENGINES)[number];
const REPOSITORY = fileURLToPath(new URL('../../..', import.meta.url));
/** The WAL block size of both engines. Their recovery skips a corrupt block. */
const LOG_BLOCK_BYTES = 32 * 1024;

let folder: string;
const closers: (() => Promise<void>)[] = [];

beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'quorate-on-disk-'));
});

afterEach(async () => {
  for (const close of closers.splice(0).reverse()) await close();
  await rm(folder, { recursive: true });
});

async function openStoreIn(path: string, name: Name): Promise<MemberStore> {
  const store = await newStoreIn(path, name);
  closers.push(() => store.close());
  return store;
}

async function newStoreIn(path: string, name: Name): Promise<MemberStore> {
  const directory = await openDataDirectory(path);
  return openMemberStore({
    engine: createEngine(name, directory.engineLocation(name)),
    identityFile: directory.identityFile,
    identity: { clusterId: CLUSTER, memberId: MEMBER },
    bootstrap: { conf: CONF, members: MEMBERS },
  });
}

async function openEngineIn(path: string, name: Name): Promise<Engine> {
  const engine = createEngine(name, path);
  await engine.open();
  closers.push(() => engine.close());
  return engine;
}

/** Copies the directory, which gives the files that a killed process would leave. */
async function copyOf(path: string): Promise<string> {
  const copy = await mkdtemp(join(folder, 'copy-'));
  await copyRunning(path, copy);
  return copy;
}

/** Returns the newest non-empty WAL file. */
async function logFileIn(path: string): Promise<string> {
  const names = (await readdir(path)).filter((name) => /^\d+\.log$/.test(name)).sort();
  const newest = names.at(-1);
  if (newest === undefined) throw new Error(`no log file in ${path}`);
  return join(path, newest);
}

describe.each(ENGINES)('%s on a real disk', (name) => {
  const INDEXES = 300;
  const DATA = 'd'.repeat(1000);
  let killed: string;

  /** Saves each entry and each state in its own fsynced batch, then simulates a kill. */
  beforeAll(async () => {
    killed = await mkdtemp(join(tmpdir(), 'quorate-killed-'));
    const path = join(killed, 'running');
    const store = await newStoreIn(path, name);
    await store.load();
    for (let index = 1; index <= INDEXES; index += 1) {
      const state = { writes: [putRevision(index + 1)], applied: applied(index, 1) };
      await store.save({ hardState: hard(1, index), entries: [entry(index, 1, DATA)], state }, SYNC);
    }
    await copyRunning(path, join(killed, 'left'));
    await store.close();
  });

  afterAll(async () => {
    await rm(killed, { recursive: true });
  });

  const killedMember = (): Promise<string> => copyOf(join(killed, 'left'));

  async function startOf(path: string): Promise<Awaited<ReturnType<typeof dumpMember>>> {
    const store = await openStoreIn(path, name);
    return dumpMember(await store.load(), store);
  }

  test('keeps all synced data when the process is killed', async () => {
    const found = await startOf(await killedMember());
    expect(found.entries.length).toBe(INDEXES);
    expect(found.state.revisions.length).toBe(INDEXES);
    expect(found.hardState).toEqual(hard(1, INDEXES));
  });

  test('reclaims the disk space of deleted revisions and keeps live data', async () => {
    const full = await newStoreIn(join(folder, 'm'), name);
    await full.load();
    const mains = Array.from({ length: 100 }, (_, i) => i + 2);
    const value = (): string => randomBytes(100_000).toString('latin1');
    for (const main of mains) {
      const state = { writes: [putRevision(main, 0, 'k', value())], applied: applied(main - 1, 1) };
      await full.save({ hardState: hard(1, main - 1), entries: [entry(main - 1, 1, '')], state }, SYNC);
    }
    // Reopening flushes the WAL to table files, where all but the newest data lives.
    await full.close();
    const store = await openStoreIn(join(folder, 'm'), name);
    await store.load();
    const gone = mains.slice(0, -1).map((main) => ({ kind: 'deleteRevision', revision: { main, sub: 0 } }) as const);
    await store.save({ maintenance: [{ kind: 'compacted', revision: 101 }, ...gone] }, SYNC);
    expect(await store.allocatedBytes()).toBeGreaterThan(10_000_000);
    await store.reclaim();
    expect(await store.allocatedBytes()).toBeLessThan(1_000_000);
    expect((await store.readRevisions([{ main: 101, sub: 0 }]))[0]?.kv.value.length).toBe(100_000);
  });

  test('uses directories with mode 700', async () => {
    const path = await killedMember();
    await startOf(path);
    expect(((await stat(path)).mode & 0o777).toString(8)).toBe('700');
    expect(((await stat(join(path, name))).mode & 0o777).toString(8)).toBe('700');
  });

  test('detects a bit flip in any WAL block and leaves the file unchanged', async () => {
    const size = (await stat(await logFileIn(join(killed, 'left', name)))).size;
    const blocks = Math.ceil(size / LOG_BLOCK_BYTES);
    expect(blocks).toBeGreaterThan(8);
    for (let block = 0; block < blocks; block += 1) {
      const path = await killedMember();
      const file = await logFileIn(join(path, name));
      const bytes = await readFile(file);
      const at = Math.min(block * LOG_BLOCK_BYTES + 12_345, size - 1);
      bytes.writeUInt8(bytes.readUInt8(at) ^ 0x01, at);
      await writeFile(file, bytes);
      const failure = await failureOf(startOf(path));
      expect(failure, `block ${block}`).toMatchObject({ name: 'EngineError', code: 'CORRUPTION' });
      const [, place] = /^(?:.*) is damaged: it cannot be read from byte (\d+) on$/.exec(failure.message) ?? [];
      expect(at - Number(place)).toBeGreaterThanOrEqual(0);
      expect(at - Number(place)).toBeLessThan(LOG_BLOCK_BYTES);
      expect(bytes.equals(await readFile(file))).toBe(true);
    }
  });

  test('refuses to start if the WAL was deleted', async () => {
    const path = await killedMember();
    await rm(await logFileIn(join(path, name)));
    expect((await failureOf(startOf(path))).message).toContain('the log files (*.log) are missing');
  });

  test('fails with ENGINE_EMPTIED if all engine files were deleted', async () => {
    const path = await killedMember();
    await rm(join(path, name), { recursive: true });
    expect(await failureOf(startOf(path))).toMatchObject({ code: 'ENGINE_EMPTIED' });
  });

  test('fails with IDENTITY_MISSING if identity.json was deleted', async () => {
    const path = await killedMember();
    await rm(join(path, 'identity.json'));
    expect(await failureOf(startOf(path))).toMatchObject({ code: 'IDENTITY_MISSING' });
    // The other engine would find its own subdirectory empty, and start as a new member.
    const other = name === 'rocksdb' ? 'classic-level' : 'rocksdb';
    expect(await failureOf(openStoreIn(path, other))).toMatchObject({ code: 'IDENTITY_MISSING' });
  });

  test('fails with WRONG_ENGINE and creates no files when opened with the other engine', async () => {
    const path = await killedMember();
    const other = name === 'rocksdb' ? 'classic-level' : 'rocksdb';
    const failure = await failureOf(openStoreIn(path, other));
    expect(failure).toMatchObject({ code: 'WRONG_ENGINE' });
    expect(failure.message).toContain(`--storage-engine ${name}`);
    expect((await readdir(path)).sort()).toEqual(['identity.json', name].sort());
  });

  test('fails with LOCKED until the process that holds the directory is killed', async () => {
    const path = join(folder, 'locked');
    const holder = await holdLock(name, path);
    await expectCode(createEngine(name, path).open(), 'LOCKED');
    holder.kill('SIGKILL');
    await once(holder, 'exit');
    const engine = await openEngineIn(path, name);
    expect((await engine.get(Buffer.from('held')))?.toString()).toBe('yes');
  });

  test('fails with IO if a parent of the directory is a file', async () => {
    const path = join(folder, 'file');
    await writeFile(path, '');
    await expectCode(createEngine(name, join(path, 'database')).open(), 'IO');
  });

  test('fails with CORRUPTION for an invalid CURRENT file', async () => {
    const path = join(folder, 'broken');
    await (await openEngineIn(path, name)).close();
    await writeFile(join(path, 'CURRENT'), 'not a manifest');
    await expectCode(createEngine(name, path).open(), 'CORRUPTION');
  });

  test('recovers an unsynced batch whose WAL block is lost from its copy in the next synced write', async () => {
    const path = join(folder, 'torn');
    const engine = await openEngineIn(path, name);
    // Longer than a block, so that the unsynced batch begins in the first one and its repetition does not.
    const early = Buffer.alloc(40_000, 'e');
    await engine.write([{ type: 'put', key: Buffer.from('early'), value: early }], { sync: false });
    await engine.write([{ type: 'put', key: Buffer.from('later'), value: Buffer.alloc(40_000, 'l') }], SYNC);
    const copy = await copyOf(path);
    const file = await logFileIn(copy);
    const bytes = await readFile(file);
    expect(bytes.length).toBeGreaterThan(3 * LOG_BLOCK_BYTES);
    bytes.fill(0, 0, LOG_BLOCK_BYTES);
    await writeFile(file, bytes);
    const recovered = await openEngineIn(copy, name);
    const pairs = await drain(recovered.iterate({ gte: Buffer.from('a'), lt: Buffer.from('z') }), 10);
    expect(pairs.map(([key, value]) => `${key.toString()} ${value.length}`)).toEqual(['early 40000', 'later 40000']);
  });

  test('fails with CORRUPTION after a lost WAL block, where the raw binding silently drops the affected batch', async () => {
    const path = join(folder, 'bare');
    await runScript(name, path, BARE_WRITES);
    const file = await logFileIn(path);
    const bytes = await readFile(file);
    bytes.fill(0, 0, LOG_BLOCK_BYTES);
    await writeFile(file, bytes);
    await expectCode(createEngine(name, path).open(), 'CORRUPTION');
    const [output] = await once(script(name, path, BARE_READS).stdout, 'data');
    expect(String(output).trim()).toBe('early is gone, later is there');
  });
});

test.runIf(needsRocksdb())(
  'empty values are never passed to the RocksDB binding, because it leaks memory for each one',
  async () => {
    const path = join(folder, 'empty');
    const engine = createEngine('rocksdb', path);
    await engine.open();
    await engine.write([{ type: 'put', key: Buffer.from('k'), value: Buffer.alloc(0) }], SYNC);
    await engine.close();
    const child = script('rocksdb', path, BARE_READ);
    const [output] = await once(child.stdout, 'data');
    expect(String(output).trim()).toBe('value of 1 bytes');
  },
);

/** Runs on the unwrapped packages in a child process. `open()` returns { has(key), batch(ops, sync) }. */
const BARE_OPEN = `
  import { mkdirSync } from 'node:fs';
  const [name, location] = process.argv.slice(1);
  mkdirSync(location, { recursive: true });
  const calling = (start) => new Promise((resolve, reject) => start((error) => (error ? reject(error) : resolve())));
  const open = async () => {
    if (name === 'rocksdb') {
      const db = (await import('rocksdb')).default(location);
      await calling((done) => db.open(done));
      const has = (key) => new Promise((resolve) => db.get(Buffer.from(key), (error) => resolve(!error)));
      return { has, batch: (ops, sync) => calling((done) => db.batch(ops, { sync }, done)) };
    }
    const { ClassicLevel } = await import('classic-level');
    const db = new ClassicLevel(location, { keyEncoding: 'buffer', valueEncoding: 'buffer' });
    await db.open();
    const has = async (key) => (await db.get(Buffer.from(key))) !== undefined;
    return { has, batch: (ops, sync) => db.batch(ops, { sync }) };
  };
  const put = (key, value) => [{ type: 'put', key: Buffer.from(key), value: Buffer.from(value) }];
`;

const BARE_WRITES = `${BARE_OPEN}
  const db = await open();
  await db.batch(put('early', 'e'.repeat(40000)), false);
  await db.batch(put('later', 'l'.repeat(40000)), true);
  process.kill(process.pid, 'SIGKILL');
`;

const BARE_READS = `${BARE_OPEN}
  const db = await open();
  const found = async (key) => \`\${key} is \${(await db.has(key)) ? 'there' : 'gone'}\`;
  console.log(\`\${await found('early')}, \${await found('later')}\`);
`;

const BARE_READ = `
  const db = (await import('rocksdb')).default(process.argv[2]);
  await new Promise((resolve) => db.open(resolve));
  db.get(Buffer.from('k'), (error, value) => console.log(error ?? \`value of \${value.length} bytes\`));
`;

const BARE_HOLD = `${BARE_OPEN}
  const db = await open();
  await db.batch(put('held', 'yes'), true);
  console.log('holding');
  // The garbage collector would close a database that nothing refers to.
  setInterval(() => db, 1000);
`;

function script(name: Name, location: string, source: string): ChildProcessByStdio<null, Readable, null> {
  const child = spawn(process.execPath, ['--input-type=module', '-e', source, name, location], {
    cwd: REPOSITORY,
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  closers.push(async () => {
    if (child.exitCode !== null || child.signalCode !== null) return;
    child.kill('SIGKILL');
    await once(child, 'exit');
  });
  return child;
}

async function runScript(name: Name, location: string, source: string): Promise<void> {
  await once(script(name, location, source), 'exit');
}

async function holdLock(name: Name, location: string): Promise<ChildProcessByStdio<null, Readable, null>> {
  const child = script(name, location, BARE_HOLD);
  await Promise.race([once(child.stdout, 'data'), once(child, 'exit')]);
  expect(child.exitCode).toBeNull();
  return child;
}
