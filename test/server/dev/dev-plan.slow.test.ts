import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { loadConfig } from '../../../server/config/config.ts';
import type { Environment } from '../../../server/config/config-sources.ts';
import { claimDataDir } from '../../../server/dev/dev-checks.ts';
import { type DevPlan, planDev } from '../../../server/dev/dev-plan.ts';

function planOf(line: string, environment: Environment = {}): DevPlan {
  const plan = planDev(line.split(' ').filter(Boolean), environment);
  if (plan.action !== 'run') throw new Error(`the action is ${plan.action}`);
  return plan;
}

/** Creates a temporary directory with an identity file in each of the subdirectories `members`. */
async function folderWith(...members: readonly string[]): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-dev-'));
  onTestFinished(() => rm(folder, { recursive: true }));
  await addMembers(folder, ...members);
  return folder;
}

async function addMembers(folder: string, ...members: readonly string[]): Promise<void> {
  for (const name of members) {
    await mkdir(join(folder, name), { recursive: true });
    await writeFile(join(folder, name, 'identity.json'), '{}');
  }
}

describe('the flags of quorate dev', () => {
  it('default to one quiet in-memory member on port 2379', () => {
    expect(planOf('').members.map(({ args }) => loadConfig(args, {}))).toMatchObject([
      { config: { dataDir: ':memory:', listenClientUrls: [{ url: 'http://127.0.0.1:2379' }], logLevel: 'warn' } },
    ]);
  });

  it('give three members the documented ports and directories, and forward other flags', () => {
    const { members } = planOf('--members 3 --data-dir data-cluster --log-level debug');
    expect(members.map(({ args }) => args)).toEqual(
      ['2', '22', '32'].map((prefix, index) => [
        `--name=m${index + 1}`,
        `--data-dir=data-cluster/m${index + 1}`,
        `--listen-client-urls=http://127.0.0.1:${prefix}379`,
        `--advertise-client-urls=http://127.0.0.1:${prefix}379`,
        `--listen-peer-urls=http://127.0.0.1:${prefix}380`,
        `--initial-advertise-peer-urls=http://127.0.0.1:${prefix}380`,
        '--initial-cluster=m1=http://127.0.0.1:2380,m2=http://127.0.0.1:22380,m3=http://127.0.0.1:32380',
        '--log-format=console',
        '--log-level',
        'debug',
      ]),
    );
  });

  it('assign consecutive ports from --port', () => {
    const ports = planOf('--port=65530 --members 3').members.flatMap((member) => [member.clientPort, member.peerPort]);
    expect(ports).toEqual([65_530, 65_531, 65_532, 65_533, 65_534, 65_535]);
  });

  it.each([
    ['--members 2', '--members: "2": must be 1 or 3'],
    ['--members --port 4000', '--members needs a value'],
    ['--data-dir=', '--data-dir needs a value'],
    ['--port 0', '--port: "0": must be an integer from 1 to 65534'],
    ['--port 1e3', '--port: "1e3": must be an integer'],
    ['--members 3 --port 65531', '--port: "65531": must be an integer from 1 to 65530'],
    ['--listen-client-urls http://0.0.0.0:2379', '--listen-client-urls is set by quorate dev'],
    ['--listen-metrics-urls http://0.0.0.0:2381', 'http://0.0.0.0:2381: quorate dev listens on loopback only'],
    ['--log-level loud', '--log-level: "loud"'],
    ['3', '"3" is not a flag'],
  ])('are rejected with an explanation if invalid or unsupported: %s', (line, message) => {
    expect(() => planOf(line)).toThrow(message);
  });

  it('take precedence over environment variables and config file keys, which are reported as ignored', async () => {
    const file = join(await folderWith(), 'config.yml');
    await writeFile(file, 'name: other\nlog-level: info\n');
    const environment = { HOME: '/home', QUORATE_DATA_DIR: '/data', ETCD_CORS: '*', QUORATE_ENDPOINTS: 'a:1' };
    const plan = planOf(`--config-file ${file}`, environment);
    expect(plan.environment).toEqual({ HOME: '/home' });
    expect(plan.ignored).toEqual(['QUORATE_DATA_DIR', 'ETCD_CORS', `${file}:1: name`]);
    expect(loadConfig(plan.members[0]?.args ?? [], {})).toMatchObject({ config: { name: 'm1', logLevel: 'info' } });
  });
});

describe('the data directory of quorate dev', () => {
  it('rejects a different --members or --port once it contains member data', async () => {
    const folder = await folderWith();
    await claimDataDir(folder, { members: 1 });
    await claimDataDir(folder, { members: 3, port: 4000 });
    await addMembers(folder, 'm1');
    await claimDataDir(folder, { members: 3, port: 4000 });
    for (const layout of [{ members: 3 }, { members: 1, port: 4000 }])
      await expect(claimDataDir(folder, layout)).rejects.toThrow('was created with --members 3 and --port 4000');
  });

  it('accepts a new --port but rejects --members 3 if it was created for a single member', async () => {
    const folder = await folderWith('m1');
    await claimDataDir(folder, { members: 1, port: 4000 });
    await expect(claimDataDir(folder, { members: 3 })).rejects.toThrow('was created with --members 1');
  });

  it('is assumed to use the default ports if it holds three members but no saved settings (dev.json)', async () => {
    const folder = await folderWith('m1', 'm2', 'm3');
    await claimDataDir(folder, { members: 3 });
    await expect(claimDataDir(folder, { members: 3, port: 4000 })).rejects.toThrow('--members 3 and no --port');
  });

  it('is rejected if it is a file, is the directory of one member, or has corrupt settings (dev.json)', async () => {
    const folder = await folderWith('m1');
    await writeFile(join(folder, 'dev.json'), '[]');
    const claim = (path: string): Promise<void> => claimDataDir(join(folder, path), { members: 1 });
    await expect(claim('m1')).rejects.toThrow('is the data directory of one member');
    await expect(claim('dev.json')).rejects.toMatchObject({ reason: 'badDataDir' });
    await expect(claim('.')).rejects.toThrow('dev.json is corrupt');
  });
});
