/** Members in this process whose disks a test can erase, copy and restore. */
import { cp, mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TestContext } from 'vitest';
import { connect } from '../../client/index.ts';
import type { ServerDependencies } from '../../server/bootstrap/start.ts';
import { createConfig, type ServerConfig } from '../../server/config/config.ts';
import type { RunningServer } from '../../server/host/running-server.ts';
import { silentLogger } from '../../server/lib/logger.ts';
import { restore } from '../../server/restore.ts';
import { startServer } from '../../server/server.ts';
import { initialClusterOf, memberFlags } from '../harness/member-flags.ts';
import { freePort } from '../harness/ports.ts';
import { callMember, changeMembership, memberAdd, memberList } from './members-client.ts';
import { runCommand } from './restoring.ts';

export const NAMES = ['a', 'b', 'c'] as const;
type Name = (typeof NAMES)[number];
export const ALONE = { 'initial-cluster': undefined };
export const url = async (): Promise<string> => `http://127.0.0.1:${await freePort()}`;

/** The settings that `--peer-service` enables in a pod, and the function that reads the size of its StatefulSet. */
type PodSettings = Partial<Pick<ServerConfig, 'joinsByItself' | 'leavesOnScaleDown'>> &
  Pick<ServerDependencies, 'readScale'>;

/** Three machines whose members are stopped at the end of the test. `backup` is the default file of `restore`. */
export async function machines({ expect, onTestFinished }: TestContext, backup = '') {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-machines-'));
  const urls = { a: await url(), b: await url(), c: await url() };
  const logs = { a: '', b: '', c: '' };
  const stops = new Map<Name, () => Promise<void>>();
  const stop = async (...names: readonly Name[]) => Promise.all(names.map(async (name) => stops.get(name)?.()));
  onTestFinished(async () => {
    await stop(...NAMES);
    await rm(folder, { recursive: true, force: true });
  });
  const start = (name: Name, flags = {}, { readScale, ...settings }: PodSettings = {}): Promise<RunningServer> => {
    logs[name] = '';
    const log = (text: string, facts?: object): void => {
      logs[name] += `${text} ${facts !== undefined && 'reasons' in facts ? JSON.stringify(facts.reasons) : ''}\n`;
    };
    const config = createConfig({
      ...memberFlags(name, urls),
      'data-dir': join(folder, name),
      ...flags,
    });
    const stopping = new AbortController();
    const resolveSrv = async (service: string) =>
      (service.includes('-ssl') ? [] : NAMES).map((each) => ({
        name: '127.0.0.1',
        port: Number(new URL(urls[each]).port),
        priority: 0,
        weight: 0,
      }));
    const logger = { ...silentLogger, info: log, warn: log, error: log };
    const server = startServer(
      { ...config, ...settings },
      { logger, resolveSrv, signal: stopping.signal, ...(readScale && { readScale }) },
    );
    const started = server.catch(() => undefined);
    stops.set(name, async () => {
      stopping.abort();
      await (await started)?.stop();
    });
    return server;
  };
  const erase = (name: Name): Promise<void> => rm(join(folder, name), { recursive: true, force: true });
  return {
    folder,
    urls,
    logs,
    start,
    stop,
    erase,
    /** Copies a stopped member's data directory, and resolves with a function that restores the copy. */
    async copy(name: Name): Promise<() => Promise<void>> {
      const [live, copy] = [join(folder, name), join(folder, `${name}.copy`)];
      await cp(live, copy, { recursive: true });
      return () => erase(name).then(() => cp(copy, live, { recursive: true }));
    },
    listed: `--initial-cluster=${initialClusterOf(urls)}`,
    logged: (name: Name, text: string) => expect.poll(() => logs[name], { timeout: 30_000 }).toContain(text),
    identity: async (name: Name) => JSON.parse(await readFile(join(folder, name, 'identity.json'), 'utf8')),
    async restore(name: Name, flags: readonly string[], command = restore, file = backup): Promise<void> {
      await erase(name);
      const own = [`--name=${name}`, `--data-dir=${join(folder, name)}`, `--listen-peer-urls=${urls[name]}`];
      expect(await runCommand(command, [file, ...own, ...flags])).toMatchObject({ reason: 'stopped' });
    },
    async runOriginal(): Promise<void> {
      for (const server of await Promise.all(NAMES.map((name) => start(name)))) await write(server, 'original');
      await stop(...NAMES);
    },
    async add(name: Name, to: RunningServer): Promise<RunningServer> {
      await changeMembership(to, memberAdd, { peerURLs: [urls[name]], isLearner: false });
      const server = await start(name, { 'initial-cluster-state': 'existing' });
      const members = async () => (await callMember(server, memberList, { linearizable: false })).members;
      await expect
        .poll(members, { timeout: 30_000 })
        .toContainEqual(expect.objectContaining({ name, isLearner: false }));
      return server;
    },
  };
}

export async function write(server: RunningServer, value: string): Promise<void> {
  const client = await connect(server, { timeout: 30_000, connectTimeout: 30_000 });
  await client.kv.put('k', value);
  await client.close();
}

export async function writeUnderLock(server: RunningServer): Promise<{ token: number; revision: number }> {
  const client = await connect(server, { timeout: 30_000, connectTimeout: 30_000 });
  const written = await client
    .mutex('m')
    .run(async ({ token }) => ({ token, revision: (await client.kv.put('k', '')).revision }));
  await client.close();
  return written;
}

export async function read(server: RunningServer): Promise<string | undefined> {
  const client = await connect(server, { timeout: 30_000, connectTimeout: 30_000 });
  const found = await client.kv.get('k');
  await client.close();
  return found?.text();
}
