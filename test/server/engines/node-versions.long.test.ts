/**
 * Runs the built server on every supported Node.js version. The engines must keep their contract, a member must serve,
 * and RocksDB must not be imported where it would abort the process. The official Node.js binaries come from npm
 * packages. If they cannot be fetched, the suites are skipped, except in CI, where they fail.
 */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, describe, expect, test } from 'vitest';
import { thisHost } from '../../../server/storage/choose-engine.js';
import { MemberClient } from '../../harness/cluster-client.js';
import {
  memberArguments,
  planMembers,
  quorateMain,
  requirePeer,
  untilServing,
  type MemberSpec,
} from '../../harness/etcd.js';
import { installNode, lastNode20 } from '../../harness/node-release.js';
import { startProcess, type RunningProcess } from '../../harness/process.js';
import { needs } from '../../harness/requirements.js';

const run = promisify(execFile);
const smoke = join(import.meta.dirname, 'engine-smoke.mjs');
/** The exit code for a storage engine that cannot load (see exit-reason.ts). */
const STORAGE_UNAVAILABLE = 8;

interface Release {
  /** The version of the npm package: the oldest supported release exactly, else the newest of a major. */
  readonly wanted: string;
  readonly loadsRocksdb: boolean;
}

const hasPackage = needs('the package rocksdb (npm ci on Node.js 20)', thisHost().rocksdbFolder !== undefined);
const releases: readonly Release[] = [
  { wanted: '20.15.1', loadsRocksdb: hasPackage },
  { wanted: lastNode20, loadsRocksdb: hasPackage },
  { wanted: '22', loadsRocksdb: false },
  { wanted: '24', loadsRocksdb: false },
  { wanted: '26', loadsRocksdb: false },
];

const isBuilt = requirePeer('quorate');
const folders = await Promise.all((isBuilt ? releases : []).map(({ wanted }) => installNode(wanted)));
const binaries = new Map(
  releases.flatMap(({ wanted }, index) =>
    folders[index] === undefined ? [] : [[wanted, join(folders[index], 'node')]],
  ),
);

const root = await mkdtemp(join(tmpdir(), 'quorate-versions-'));
const started: RunningProcess[] = [];

afterAll(async () => {
  await Promise.all(started.map((member) => member.stop()));
  await rm(root, { recursive: true });
});

async function planOne(): Promise<MemberSpec> {
  const [spec] = await planMembers(1, await mkdtemp(join(root, 'member-')));
  if (spec === undefined) throw new Error('one member was planned');
  return spec;
}

async function start(command: string, spec: MemberSpec, ...flags: readonly string[]): Promise<RunningProcess> {
  const args = [quorateMain, ...memberArguments(spec), ...flags];
  const member = await startProcess({ command, args, logFile: spec.logFile });
  started.push(member);
  return member;
}

/** Starts a member, waits until it serves, runs the work with a client, and stops the member. */
async function withMember(
  command: string,
  spec: MemberSpec,
  work: (client: MemberClient) => Promise<void>,
): Promise<void> {
  const member = await start(command, spec);
  await untilServing(member, spec.endpoint);
  const client = new MemberClient(spec.endpoint);
  try {
    await work(client);
  } finally {
    client.close();
  }
  expect(await member.stop(), member.logTail()).toEqual({ code: 0, signal: null });
  // V8 prints this for a flag that it does not support.
  expect(member.logTail()).not.toContain('unrecognized flag');
}

async function readBack(client: MemberClient, key: string): Promise<string | undefined> {
  const { kvs } = await client.range({ key });
  return kvs[0]?.value;
}

describe.concurrent.each(releases)('Node.js $wanted', ({ wanted, loadsRocksdb }) => {
  const binary = binaries.get(wanted) ?? '';
  const engine = loadsRocksdb ? 'rocksdb' : 'classic-level';

  describe.skipIf(binary === '')('the built server', () => {
    test('runs the supported storage engines, and reports UNSUPPORTED where RocksDB would crash', async () => {
      const { stdout } = await run(binary, [smoke, join(root, `engines-${wanted}`)]);
      const report: unknown = JSON.parse(stdout);
      expect(report).toMatchObject({
        node: expect.stringMatching(new RegExp(`^${wanted.replaceAll('.', '\\.')}(\\.|$)`)),
        choice: { engine },
        rocksdb: { loads: loadsRocksdb, ...(loadsRocksdb ? {} : { code: 'UNSUPPORTED' }) },
        tried: loadsRocksdb ? ['rocksdb', 'classic-level'] : ['classic-level'],
      });
    });

    test(`stores data with the engine ${engine}, and reads it back after a restart`, async () => {
      const spec = await planOne();
      await withMember(binary, spec, async (client) => {
        await client.put('key', 'value');
        expect(await readBack(client, 'key')).toBe('value');
      });
      await withMember(binary, spec, async (client) => {
        expect(await readBack(client, 'key')).toBe('value');
      });
      expect(existsSync(join(spec.dataDir, engine))).toBe(true);
    });

    if (loadsRocksdb) return;
    test('exits with code 8 (storage unavailable) if RocksDB is requested but cannot load on this version', async () => {
      const member = await start(binary, await planOne(), '--storage-engine', 'rocksdb');
      expect(await member.exited, member.logTail()).toEqual({ code: STORAGE_UNAVAILABLE, signal: null });
      expect(member.logTail()).toContain('--storage-engine classic-level');
    });
  });
});

const older = binaries.get(lastNode20) ?? '';
const newer = binaries.get('22') ?? '';

describe.skipIf(older === '' || newer === '').concurrent('a data directory opened by another Node.js version', () => {
  test('keeps its LevelDB engine (classic-level) even if this version supports RocksDB', async () => {
    const spec = await planOne();
    await withMember(newer, spec, async (client) => {
      await client.put('key', 'value');
    });
    await withMember(older, spec, async (client) => {
      expect(await readBack(client, 'key')).toBe('value');
    });
    expect(existsSync(join(spec.dataDir, 'rocksdb'))).toBe(false);
  });

  test.runIf(hasPackage)('is rejected with an explanation, and left intact, if its engine cannot load', async () => {
    const spec = await planOne();
    await withMember(older, spec, async (client) => {
      await client.put('key', 'value');
    });
    const member = await start(newer, spec);
    expect(await member.exited, member.logTail()).toEqual({ code: STORAGE_UNAVAILABLE, signal: null });
    expect(member.logTail()).toContain('was made by rocksdb');
    await withMember(older, spec, async (client) => {
      expect(await readBack(client, 'key')).toBe('value');
    });
  });
});
