/** Damages the files of real members while clients write, and checks that no acknowledged write is lost. */
import { execFile, spawnSync } from 'node:child_process';
import * as fs from 'node:fs';
import { dirname, join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import { describe, expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../client/index.ts';
import { silentLogger } from '../../../client/lib/logger.ts';
import { runCtl } from '../../ctl/fake-host.ts';
import { type Cluster, type ClusterMember, withCluster } from '../../harness/cluster.ts';
import { memberArguments, quorateMain, requirePeer } from '../../harness/etcd.ts';
import { needsInstalled } from '../../harness/requirements.ts';

const run = promisify(execFile);
const WRITERS = 4;
const ROTATIONS = 30;
const ROTATIONS_PER_CRASH = 10;

const endpointsOf = ({ members }: Pick<Cluster, 'members'>): string => members.map(({ spec }) => spec.endpoint).join();
const open = (cluster: Cluster) =>
  connect(endpointsOf(cluster), { timeout: 60_000, connectTimeout: 60_000, logger: silentLogger });

/** Starts writers that put distinct keys until `stop`. */
async function startWriters(cluster: Cluster, pauseMs = 0) {
  const client = await open(cluster);
  const acknowledged: string[] = [];
  let isStopped = false;
  const writers = Array.from({ length: WRITERS }, async (_, writer) => {
    for (let count = 0; ; count += 1) {
      if (isStopped) return;
      const key = `${writer}/${count}`;
      await client.kv.put(key, 'v').then(
        () => acknowledged.push(key),
        () => undefined,
      );
      await delay(pauseMs);
    }
  });
  const stop = async (): Promise<void> => {
    isStopped = true;
    await Promise.all(writers);
    await client.close();
  };
  onTestFinished(() => {
    isStopped = true;
    return client.close({ timeout: 0 });
  });
  const progress = async (): Promise<void> => {
    const before = acknowledged.length;
    await expect.poll(() => acknowledged.length, { interval: 5 }).toBeGreaterThan(before + 5 * WRITERS);
  };
  return { acknowledged, stop, progress };
}

async function expectKept(cluster: Cluster, acknowledged: readonly string[]): Promise<void> {
  const client = await open(cluster);
  const { entries } = await client.kv.list({ prefix: '' });
  await client.close();
  const keys = new Set(entries.map(({ key }) => key));
  expect(acknowledged.filter((key) => !keys.has(key))).toEqual([]);
}

async function crashAndRestart(cluster: Cluster): Promise<void> {
  for (const member of cluster.members) member.kill();
  for (const member of cluster.members) await member.exited().then(() => member.start());
  await cluster.untilSettled();
}

const hasLogrotate = needsInstalled('logrotate', spawnSync('logrotate', ['--version']).status === 0);

describe.runIf(requirePeer('quorate') && hasLogrotate)('logrotate on the files of a member', () => {
  it.each(['create', 'nocreate', 'copytruncate'])(`loses no write in ${ROTATIONS} rotations with %s`, async (mode) => {
    await withCluster({ program: 'quorate', size: 1 }, async (cluster) => {
      const [member] = cluster.members as [ClusterMember];
      const { dataDir, logFile } = member.spec;
      const config = join(dirname(dataDir), 'logrotate.conf');
      const patterns = `${dataDir}/state-db/*/*.log ${dataDir}/raft-log/*.seg`;
      fs.writeFileSync(config, `${patterns} {\n  rotate 1\n  missingok\n  ${mode}\n}\n`, { mode: 0o600 });
      const repairs = (): number => fs.readFileSync(logFile, 'utf8').split('The log is rewritten').length - 1;
      const writers = await startWriters(cluster);
      for (let rotation = 1; rotation <= ROTATIONS; rotation += 1) {
        await writers.progress();
        const before = repairs();
        await run('logrotate', ['--force', `--state=${config}.state`, config]);
        // The crash does not wait for the member's log, but only for writes that began after the rotation.
        await writers.progress();
        if (rotation % ROTATIONS_PER_CRASH === 0) await crashAndRestart(cluster);
        else await expect.poll(repairs, { interval: 5 }).toBeGreaterThan(before);
      }
      await writers.stop();
      await expectKept(cluster, writers.acknowledged);
    });
  });
});

describe.runIf(requirePeer('quorate'))('the runbook for members that could not restart', () => {
  const ctl = (cluster: Pick<Cluster, 'members'>, ...words: string[]) =>
    runCtl([...words, `--endpoints=${endpointsOf(cluster)}`, '--timeout=60s']);
  const succeeds = (cluster: Pick<Cluster, 'members'>, ...words: string[]) =>
    expect.poll(() => ctl(cluster, ...words), { interval: 500 }).toMatchObject({ code: 0 });
  const backupOf = ({ members }: Cluster): string => `${members[0]?.spec.dataDir}.db`;

  async function damageAll(cluster: Cluster, pattern: RegExp): Promise<void> {
    for (const { spec } of cluster.members) {
      const names = fs.readdirSync(spec.dataDir, { recursive: true, encoding: 'utf8' });
      for (const name of names) if (pattern.test(name)) fs.rmSync(join(spec.dataDir, name));
    }
    const reports = async () => (await ctl(cluster, 'doctor', '-o', 'raw')).output.match(/member-cannot-restart/g);
    await expect.poll(reports, { interval: 500 }).toHaveLength(cluster.members.length);
  }

  it('replaces three damaged members one at a time, while the writers continue', async () => {
    const flags: string[] = [];
    await withCluster({ program: 'quorate', argsOf: () => flags }, async (cluster) => {
      const writers = await startWriters(cluster, 20);
      await damageAll(cluster, /MANIFEST/);
      await succeeds(cluster, 'snapshot', 'save', backupOf(cluster));
      flags.push('--initial-cluster-state=existing');
      for (const member of cluster.members) {
        await writers.progress();
        await succeeds(cluster, 'members', 'replace', member.name);
        expect(await member.exited()).toMatchObject({ code: 11 });
        fs.renameSync(member.spec.dataDir, `${member.spec.dataDir}.damaged`);
        await member.start();
        await succeeds({ members: [member] }, 'health');
      }
      await writers.stop();
      await crashAndRestart(cluster);
      await expectKept(cluster, writers.acknowledged);
    });
  });

  it('restores a backup that was saved after the writers had stopped', async () => {
    await withCluster({ program: 'quorate' }, async (cluster) => {
      const writers = await startWriters(cluster, 20);
      await writers.progress();
      await damageAll(cluster, /\.sst$/);
      await writers.progress();
      await writers.stop();
      await succeeds(cluster, 'snapshot', 'save', backupOf(cluster));
      await Promise.all(cluster.members.map((member) => member.stop()));
      for (const member of cluster.members) {
        const flags = memberArguments(member.spec);
        await run(process.execPath, [quorateMain, 'restore', backupOf(cluster), '--replace', ...flags]);
      }
      for (const member of cluster.members) await member.start();
      await cluster.untilSettled();
      await expectKept(cluster, writers.acknowledged);
    });
  });
});
