/** The conversion in real members, beside real members of 0.11.0. */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { cp, readdir, readFile, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { beforeAll, describe, expect, test } from 'vitest';
import { EngineError } from '../../../../server/storage/engine/engine.ts';
import { listFiles } from '../../../../server/storage/engine/files/engine-folder.ts';
import { buildRelease, needsHistory, PREVIOUS_RELEASE } from '../../../compatibility/released/old-release.ts';
import { releasedFile } from '../../../compatibility/released/released-data.ts';
import { MemberClient } from '../../../harness/cluster-client.ts';
import {
  memberArguments,
  type MemberSpec,
  planMembers,
  quorateMain,
  requirePeer,
  untilServing,
} from '../../../harness/etcd.ts';
import { fill } from '../../../harness/fill.ts';
import type { RunningProcess } from '../../../harness/process.ts';
import { needsLinux } from '../../../harness/requirements.ts';
import { temporaryFolder } from '../disk-kit.ts';
import { kill, launch, launchCommand, serve } from './member-process.ts';
import { convert, filesOf } from './old-directory.ts';
import { overwrite } from './old-files.ts';
import { editIdentity, unpackSample } from './samples.ts';

const MIB = 1024 * 1024;
const BACKUP = releasedFile('e4738db3', 'backup.db.gz');

const untilLogged = (member: RunningProcess, text: string) => expect.poll(() => member.logTail()).toContain(text);

async function newSpec(): Promise<MemberSpec> {
  const [spec] = await planMembers(1, temporaryFolder());
  return spec as MemberSpec;
}

async function restore(main: string, spec: MemberSpec, ...flags: readonly string[]): Promise<RunningProcess> {
  const own = [`--name=${spec.name}`, `--data-dir=${spec.dataDir}`, `--initial-advertise-peer-urls=${spec.peerUrl}`];
  const args = ['restore', BACKUP, ...own, `--initial-cluster=${spec.initialCluster}`, ...flags];
  return launchCommand([process.execPath, main, ...args], spec.logFile);
}

async function withClient<T>({ endpoint }: MemberSpec, use: (client: MemberClient) => Promise<T>): Promise<T> {
  const client = new MemberClient(endpoint);
  return use(client).finally(() => client.close());
}

/** Returns the store's revision, and the hash of its keys and their history. */
const hashOf = (spec: MemberSpec) =>
  withClient(spec, async (client) => {
    const { revision } = await client.status(60_000);
    return { revision, hash: await client.hashKv(revision, 120_000) };
  });

describe.runIf(requirePeer('quorate') && needsHistory() && needsLinux())('the conversion of a member', () => {
  let oldMain = '';
  beforeAll(async () => {
    oldMain = await buildRelease(PREVIOUS_RELEASE);
  }, 600_000);

  test('leaves a running member of 0.11.0 alone, and so does restore --replace', async () => {
    const spec = await newSpec();
    await serve(oldMain, spec);
    const names = async (): Promise<string[]> => (await readdir(join(spec.dataDir, 'classic-level'))).sort();
    const identity = (): Promise<string> => readFile(join(spec.dataDir, 'identity.json'), 'utf8');
    const before = [await names(), await identity()];
    const otherPorts = { ...(await newSpec()), dataDir: spec.dataDir };
    expect(await (await launch(quorateMain, spec)).exited).toMatchObject({ code: 3 });
    expect(await (await launch(quorateMain, otherPorts)).exited).toMatchObject({ code: 3 });
    expect(await (await restore(quorateMain, otherPorts, '--replace')).exited).toMatchObject({ code: 3 });
    expect([await names(), await identity()]).toEqual(before);
    for (const path of ['/state-db', '/raft-log', '.before-restore'])
      expect(existsSync(spec.dataDir + path)).toBe(false);
    await withClient(spec, (client) => client.put('still', 'running', 60_000));
  });

  test('leaves a member of 0.11.0 alone that waits for its peers after a restore, and holds no lock yet', async () => {
    const [spec] = (await planMembers(3, temporaryFolder())) as [MemberSpec];
    expect(await (await restore(oldMain, spec)).exited).toMatchObject({ code: 0 });
    await untilLogged(await launch(oldMain, spec), 'waiting to start the restored cluster');
    const before = await filesOf(spec.dataDir);
    expect(await (await launch(quorateMain, spec)).exited).toMatchObject({ code: 6 });
    expect(await filesOf(spec.dataDir)).toEqual(before);
  });

  test('continues a restore that 0.11.0 has run', async () => {
    const specs = await planMembers(3, temporaryFolder());
    for (const spec of specs) expect(await (await restore(oldMain, spec)).exited).toMatchObject({ code: 0 });
    await Promise.all(specs.map((spec) => serve(quorateMain, spec)));
    const { keys } = JSON.parse(await readFile(releasedFile('e4738db3', 'one-classic.json'), 'utf8'));
    for (const { endpoint } of specs) {
      const args = [`--endpoints=${endpoint}`, '--command-timeout=60s', 'get', '', '--from-key', '-w=json'];
      expect(JSON.parse((await promisify(execFile)('etcdctl', args)).stdout).count).toBe(keys);
    }
  });

  test.each(['founding', 'creating'])('continues a bootstrap that 0.11.0 has left in the phase %s', async (phase) => {
    const spec = await newSpec();
    await kill(await serve(oldMain, spec));
    await editIdentity(spec.dataDir, { phase });
    await serve(quorateMain, spec);
    expect(await readdir(spec.dataDir)).not.toContain('classic-level');
  });

  test('is refused after an unfinished restore, which a new restore replaces', async () => {
    const spec = await unpackSample();
    await editIdentity(spec.dataDir, { phase: 'restoring' });
    const refused = await launch(quorateMain, spec);
    expect(await refused.exited).toMatchObject({ code: 4 });
    expect(refused.logTail()).toContain('did not finish');
    expect(await (await restore(quorateMain, spec)).exited).toMatchObject({ code: 0 });
    expect(await readdir(spec.dataDir)).not.toContain('classic-level');
    await serve(quorateMain, spec);
  });

  test('is refused with code 4 for a wrong --name, and for a damaged file', async () => {
    const spec = await unpackSample();
    const refusal = async (tried: MemberSpec): Promise<string> => {
      const before = await filesOf(spec.dataDir);
      const member = await launch(quorateMain, tried);
      expect(await member.exited).toMatchObject({ code: 4 });
      expect(await filesOf(spec.dataDir)).toEqual(before);
      return member.logTail(3);
    };
    expect(await refusal({ ...spec, name: 'm2', initialCluster: `m2=${spec.peerUrl}` })).toContain('--name');
    await overwrite(join(spec.dataDir, 'classic-level/000003.log'), 'rotated');
    expect(await refusal(spec)).toContain('000003.log');
  });

  test('makes 0.11.0 refuse the directory and change nothing, also with --peer-service', async () => {
    const spec = await unpackSample();
    await convert(spec.dataDir);
    const before = await filesOf(spec.dataDir);
    const pod = ['--name=quorate-0', '--peer-service=localhost', `--data-dir=${spec.dataDir}`];
    // A pod has fixed ports, so it gets its own network.
    const isolated = ['unshare', '--map-root-user', '--net', process.execPath, oldMain, ...pod];
    for (const start of [() => launch(oldMain, spec), () => launchCommand(isolated, spec.logFile)]) {
      const member = await start();
      expect(await member.exited, member.logTail()).toMatchObject({ code: 4 });
      expect(member.logTail(3)).toContain('has format version 6');
      expect(member.logTail()).not.toContain('corrupt');
      expect(await filesOf(spec.dataDir)).toEqual(before);
    }
  });

  test('waits on a full disk, and succeeds with the space that its error message names', async () => {
    const spec = await unpackSample();
    const volume = temporaryFolder();
    const mount = `mount -t tmpfs -o size=40m tmpfs ${volume} && cp -a ${spec.dataDir} ${volume}/data`;
    const setup = `${mount} && fallocate -l 31M ${volume}/a && fallocate -l 8M ${volume}/b && exec "$@"`;
    const command = [process.execPath, quorateMain, ...memberArguments({ ...spec, dataDir: `${volume}/data` })];
    const isolated = ['unshare', '--map-root-user', '--mount', 'sh', '-c', setup, 'sh', ...command];
    const member = await launchCommand(isolated, spec.logFile);
    await untilLogged(member, 'needs about 9 MiB of free space, and 1 MiB are free');
    const seen = `/proc/${member.pid}/root${volume}`;
    expect(await filesOf(`${seen}/data`)).toEqual(await filesOf(spec.dataDir));
    await rm(`${seen}/b`);
    await untilServing(member, spec.endpoint);
    expect(member.logTail(100)).toContain('the data directory is converted');
  });

  test('of 300,000 keys and a full WAL keeps the event loop free, and stops on SIGTERM', {
    timeout: 900_000,
  }, async () => {
    const spec = await newSpec();
    const oldFolder = join(spec.dataDir, 'classic-level');
    const walBytes = async (): Promise<number> => {
      const { logs } = await listFiles(oldFolder);
      return (await stat(logs.get(Math.max(...logs.keys())) ?? '')).size;
    };
    const old = await serve(oldMain, spec);
    await fill(spec.endpoint, 300_000, 100);
    while ((await walBytes()) < 56 * MIB) await fill(spec.endpoint, 5_000, 100);
    const hash = await hashOf(spec);
    await kill(old);

    const before = await filesOf(spec.dataDir);
    const stopped = await launch(quorateMain, spec);
    await expect.poll(() => existsSync(join(spec.dataDir, 'state-db')), { interval: 10, timeout: 120_000 }).toBe(true);
    expect(await stopped.stop()).toEqual({ code: 0, signal: null });
    expect(stopped.logTail()).toContain('converting the data directory');
    expect(await filesOf(spec.dataDir)).toEqual(before);

    const copy = `${spec.dataDir}.copy`;
    await cp(spec.dataDir, copy, { recursive: true });
    const program = ['--max-old-space-size=128', join(import.meta.dirname, 'convert-program.ts'), copy];
    const { stdout } = await promisify(execFile)(process.execPath, program);
    expect(JSON.parse(stdout).longestTurnMs).toBeLessThan(100);

    const fullDisk = (): never => {
      throw new EngineError('NO_SPACE', 'the disk is full');
    };
    const refusal = await convert(spec.dataDir, { newDisk: fullDisk }).catch(String);
    const { stdout: used } = await promisify(execFile)('du', ['--summarize', '--block-size=1M', copy]);
    expect(Number(/needs about (\d+) MiB/.exec(refusal ?? '')?.[1])).toBeGreaterThan(Number.parseInt(used, 10));

    await serve(quorateMain, { ...spec, dataDir: copy });
    expect(await hashOf(spec)).toEqual(hash);
  });
});
