/** The current build converts the data directories of every release, restores its backups, and reads its recipes' state. */
import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { promisify } from 'node:util';
import { connect } from '../../../client/index.ts';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { runCtl } from '../../ctl/fake-host.ts';
import { until } from '../../harness/cluster.ts';
import {
  type MemberSpec,
  planMembers,
  quorateMain,
  requirePeer,
  startMember,
  untilServing,
} from '../../harness/etcd.ts';
import { freePort } from '../../harness/ports.ts';
import type { RunningProcess } from '../../harness/process.ts';
import { expensiveIf } from '../../harness/tags.ts';
import { checkSample, recordedStore, releasedFile, RELEASES, unpackMembers } from './released-data.ts';
import { StoreView } from './store-view.ts';

const run = promisify(execFile);
const timeoutMs = 180_000;
const stores = [
  { archive: 'one-rocksdb', members: 1 },
  { archive: 'one-classic', members: 1 },
  { archive: 'three-rocksdb', members: 3 },
] as const;

let root = '';
let started: RunningProcess[] = [];

beforeEach(async () => {
  root = await mkdtemp(join(tmpdir(), 'quorate-released-'));
  started = [];
});

afterEach(async () => {
  await Promise.all(started.map((process) => process.stop()));
  await rm(root, { recursive: true });
});

const endpointsOf = (specs: readonly MemberSpec[]): string[] => specs.map(({ endpoint }) => endpoint);

/** Starts a member, and retries while its port is taken: the data fixes the peer ports, so parallel runs collide. */
async function start(spec: MemberSpec, isServing = untilServing): Promise<RunningProcess> {
  return until(`the peer port of ${spec.name}`, timeoutMs, async () => {
    const member = await startMember('quorate', spec);
    started.push(member);
    await Promise.race([isServing(member, spec.endpoint).catch(() => undefined), member.exited]);
    const exitCodeOfTakenPort = 6;
    const exit = member.exit();
    if (exit !== undefined && exit.code !== exitCodeOfTakenPort) throw new Error(member.logTail());
    return exit === undefined ? member : undefined;
  });
}

describe.runIf(requirePeer('quorate'))('a data directory of the first release', () => {
  it.for(stores)(
    '$archive opens with all keys, leases and locks',
    { timeout: timeoutMs },
    async ({ archive, members }) => {
      const specs = await unpackMembers(archive, members, root, 'ab26b6b');
      await Promise.all(specs.map((spec) => start(spec)));
      const expected = await recordedStore(archive);
      const keysOnLease = expected.keys.filter(({ lease }) => lease !== '0');
      expect(keysOnLease).toHaveLength(20);
      for (const { endpoint } of specs) {
        const view = new StoreView(endpoint);
        expect(await view.store(expected.revision)).toEqual(expected);
        expect(await view.leases()).toEqual([
          { grantedTtl: 36_000, keys: keysOnLease.map(({ key }) => Buffer.from(key, 'base64').toString()) },
        ]);
        const [mutex, semaphore, ...others] = await view.grants();
        expect(others).toEqual([]);
        const attempt = expect.any(String);
        const held = { attempt, token: 2, weight: 1, capacity: 0 };
        expect(mutex).toEqual({ name: 'left/mutex/held', granted: [held], waiting: [attempt] });
        const permits = { attempt, token: 3, weight: 2, capacity: 3 };
        expect(semaphore).toEqual({ name: 'left/semaphore/pool', granted: [permits], waiting: [] });
        view.close();
      }
      const endpoints = endpointsOf(specs);
      await passTheLockOn(endpoints[0] ?? '');
      await checkSample('ab26b6b', endpoints, 'read');
    },
  );
});

for (const release of RELEASES.slice(1)) {
  // The gate opens the data of the first and the last release only, so that its running time does not grow with each release.
  const options = { ...expensiveIf(release !== RELEASES.at(-1)), timeout: timeoutMs };
  describe.runIf(requirePeer('quorate', 'etcdctl'))(`the samples of release ${release}`, options, () => {
    // A release that changed no format has only one sample of a single member.
    const backedUp = existsSync(releasedFile(release, 'one-classic.tgz')) ? 'one-classic' : 'one-rocksdb';

    /** Replaces `untilServing`, which reads without logging in, because most of these stores have authentication enabled. */
    const untilLeaderKnown = async (member: RunningProcess): Promise<void> => {
      const isKnown = async () => member.exit() !== undefined || member.logTail().includes('leader known') || undefined;
      await until('a leader', timeoutMs, isKnown);
    };

    async function contentOf({ endpoint }: MemberSpec) {
      const login = [
        `--endpoints=${endpoint}`,
        '--user=root:sample-root',
        '--dial-timeout=60s',
        '--command-timeout=60s',
      ];
      const { stdout } = await run('etcdctl', [...login, 'get', '', '--from-key', '-w=json']);
      const { header, kvs } = JSON.parse(stdout);
      // The ID does not fit a JavaScript number.
      const clusterId = BigInt(/"cluster_id":(\d+)/.exec(stdout)?.[1] ?? 0).toString(16);
      const kvsSha256 = createHash('sha256').update(JSON.stringify(kvs)).digest('hex');
      return { keys: kvs.length, revision: header.revision, kvsSha256, clusterId };
    }

    /** Returns what the release reported for an archive, without the Raft term, which each start raises. */
    async function recorded(archive: string) {
      const { term: _term, ...content } = JSON.parse(await readFile(releasedFile(release, `${archive}.json`), 'utf8'));
      return content;
    }

    const ifRecorded = (archive: string) => (existsSync(releasedFile(release, `${archive}.tgz`)) ? [archive] : []);
    const archives = [
      ...[...ifRecorded('one-rocksdb'), ...ifRecorded('one-classic')].map((archive) => ({ archive, members: 1 })),
      { archive: 'three-classic', members: 3 },
    ];

    for (const { archive, members } of archives)
      it(
        `the data directory ${archive} opens with all data, and the state of its recipes is readable`,
        expensiveIf(members > 1),
        async () => {
          const specs = await unpackMembers(archive, members, root, release);
          await Promise.all(specs.map((spec) => start(spec, untilLeaderKnown)));
          for (const spec of specs) expect(await contentOf(spec)).toMatchObject(await recorded(archive));
          await checkSample(release, endpointsOf(specs), 'read');
        },
      );

    it.for(ifRecorded('forced'))('the %s cluster opens with all data, and continues its tokens', async (archive) => {
      const [spec] = (await unpackMembers(archive, 1, root, release)) as [MemberSpec];
      await start(spec);
      const { token, ...content } = await recorded(archive);
      expect(await contentOf(spec)).toEqual(content);
      const client = await connect(spec.endpoint, { timeout: 60_000, connectTimeout: 60_000 });
      const lock = await client.mutex('next').acquire();
      await client.close();
      expect(lock.token).toBeGreaterThan(token);
    });

    it.for(ifRecorded('other-history'))(
      '%s exits with code 15, and opens whole with --force-new-cluster',
      async (archive) => {
        const [, , stored] = await unpackMembers(archive, 3, root, release);
        const spec = { ...(stored as MemberSpec), peerListenUrl: `http://127.0.0.1:${await freePort()}` };
        const stopped = await startMember('quorate', spec);
        started.push(stopped);
        expect(await stopped.exited).toMatchObject({ code: 15 });
        const forced = await startMember('quorate', spec, ['--force-new-cluster']);
        started.push(forced);
        await untilServing(forced, spec.endpoint);
        const { clusterId, revision, ...content } = await recorded(archive);
        const { revision: raised, ...found } = await contentOf(spec);
        expect(found).toEqual({ ...content, clusterId: expect.not.stringMatching(clusterId) });
        expect(raised).toBeGreaterThan(revision);
      },
    );

    const backups = ['backup.db.gz', 'memory-backup.db.gz'].filter((name) => existsSync(releasedFile(release, name)));
    it.for(backups)('%s restores with all keys and users', async (backup) => {
      const specs = await planMembers(1, root);
      for (const spec of specs) {
        const flags = ['--name', spec.name, '--data-dir', spec.dataDir, '--initial-advertise-peer-urls', spec.peerUrl];
        await run(process.execPath, [quorateMain, 'restore', releasedFile(release, backup), ...flags]);
        await start(spec, untilLeaderKnown);
        const [content, { keys, kvsSha256, revision }] = [await contentOf(spec), await recorded(backedUp)];
        expect(content).toMatchObject({ keys, kvsSha256 });
        expect(content.revision).toBeGreaterThanOrEqual(revision);
      }
      await checkSample(release, endpointsOf(specs), 'recovered');
    });
  });
}

it.runIf(requirePeer('quorate'))('a member that release bbed14d6 removed stays stopped', async () => {
  const [, removed] = await unpackMembers('one-rocksdb', 2, root, 'bbed14d6');
  const member = await startMember('quorate', removed as MemberSpec);
  started.push(member);
  await member.exited;
  expect(member.exit()).toMatchObject({ code: 11 });
});

describe.runIf(requirePeer('quorate'))(
  'the cluster of release 285f7154',
  { tags: 'expensive', timeout: timeoutMs },
  () => {
    const unpack = async () =>
      (await unpackMembers('three-classic', 3, root, '285f7154')) as [MemberSpec, MemberSpec, MemberSpec];

    it('keeps the state of its recipes after --force-new-cluster', async () => {
      const [first] = await unpack();
      const spec = { ...first, peerListenUrl: `http://127.0.0.1:${await freePort()}` };
      const forced = await startMember('quorate', spec, ['--force-new-cluster']);
      started.push(forced);
      await untilServing(forced, spec.endpoint);
      await checkSample('285f7154', [spec.endpoint], 'recovered');
    });

    it('is reported as data-left-behind when a member returns beside a new cluster', async () => {
      const [first, second, survivor] = await unpack();
      const initialCluster = `m1=${first.peerUrl},m2=${second.peerUrl}`;
      await Promise.all(
        [first, second].map((spec) => start({ ...spec, initialCluster, dataDir: `${spec.dataDir}-new` })),
      );
      const doctor = async () => (await runCtl([`--endpoints=${first.endpoint}`, 'doctor', '-o', 'raw'])).output;
      const isReported = async () => (await doctor()).includes('critical data-left-behind');
      expect(await isReported()).toBe(false);
      await start(survivor, () => expect.poll(isReported, { timeout: 60_000 }).toBe(true));
      expect(await isReported()).toBe(true);
    });
  },
);

/** Releases the archived lock, and checks that the archived waiter acquires it with a higher fencing token. */
async function passTheLockOn(endpoint: string): Promise<void> {
  const view = new StoreView(endpoint);
  const [before] = await view.grants();
  await view.release(before?.granted[0]?.attempt ?? '');
  const [after] = await view.grants();
  expect(after?.granted[0]?.attempt).toBe(before?.waiting[0]);
  expect(after?.granted[0]?.token).toBeGreaterThan(3);
  view.close();
}
