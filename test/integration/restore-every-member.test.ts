/** etcd's restore procedure: the same file is restored on every member, with a common `--initial-cluster`. */
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import { connect } from '../../client/index.js';
import type { ServerDependencies } from '../../server/bootstrap/start.js';
import { createConfig } from '../../server/config/config.js';
import type { RunningServer } from '../../server/host/running-server.js';
import { silentLogger } from '../../server/lib/logger.js';
import { startServer } from '../../server/server.js';
import { freePort } from '../harness/ports.js';
import { callMember, memberList, untilVoting } from './members-client.js';
import { backUp, runRestore } from './restoring.js';

const folder = await mkdtemp(join(tmpdir(), 'quorate-restore-every-'));
const url = async (): Promise<string> => `http://127.0.0.1:${await freePort()}`;
const urls = { a: await url(), b: await url(), c: await url() };
type Name = keyof typeof urls;
const initialCluster = `c=${urls.c},a=${urls.a},b=${urls.b}`;
const [backup, laterBackup] = [join(folder, 'backup.db'), join(folder, 'later.db')];
const running: RunningServer[] = [];
let last = { revision: 0, token: 0 };

async function start(name: Name, run: string, dependencies?: ServerDependencies): Promise<RunningServer> {
  const config = createConfig({
    name,
    'data-dir': join(folder, run, name),
    'heartbeat-interval': 50,
    'election-timeout': 500,
    'listen-client-urls': 'http://127.0.0.1:0',
    'listen-peer-urls': urls[name],
    ...(run !== 'source' && { 'initial-cluster': initialCluster }),
  });
  const server = await startServer(config, dependencies);
  running.push(server);
  return server;
}

async function restore(name: Name, run: string, file = backup, ...flags: readonly string[]): Promise<void> {
  const places = [`--name=${name}`, `--data-dir=${join(folder, run, name)}`, `--listen-peer-urls=${urls[name]}`];
  const result = await runRestore(file, ...places, `--initial-cluster=${initialCluster}`, ...flags);
  expect(result).toMatchObject({ reason: 'stopped', error: '' });
}

/** Starts a member that must not serve, and returns the facts of its first warning. */
async function reasonToWait(name: Name, run: string): Promise<string> {
  const stopping = new AbortController();
  let logged = '';
  const warn = (_: string, facts?: object): void => {
    logged = JSON.stringify(facts);
    stopping.abort();
  };
  const starting = start(name, run, { logger: { ...silentLogger, warn }, signal: stopping.signal });
  await expect(starting).rejects.toMatchObject({ reason: 'stopped' });
  return logged;
}

async function writeAndLock(server: RunningServer): Promise<typeof last> {
  const client = await connect(server);
  const { revision } = await client.kv.put('later', 'x');
  const token = await client.mutex('m').run(async (held) => held.token);
  await client.close();
  return { revision, token };
}

const stopAll = (): Promise<unknown> => Promise.all(running.splice(0).map((server) => server.stop()));

beforeAll(async () => {
  const source = await start('a', 'source');
  const client = await connect(source);
  await client.kv.put('k', 'saved');
  await client.close();
  await writeFile(backup, await backUp(source));
  last = await writeAndLock(source);
  await writeFile(laterBackup, await backUp(source));
  await stopAll();
});
afterEach(stopAll);
afterAll(() => rm(folder, { recursive: true, force: true }));

it('the members form one cluster with higher revisions and tokens, also when the file is restored again', async () => {
  for (const run of ['once', 'again']) {
    for (const name of ['b', 'a', 'c'] as const) await restore(name, run);
    const [c, b, a] = await Promise.all([start('c', run), start('b', run), start('a', run)]);
    await untilVoting(b, a);
    await untilVoting(c, a);
    const names = async () => (await callMember(c, memberList, { linearizable: true })).members.map(({ name }) => name);
    await expect.poll(async () => (await names()).sort()).toEqual(['a', 'b', 'c']);
    const client = await connect(b);
    expect(Buffer.from((await client.kv.get('k'))?.value ?? []).toString()).toBe('saved');
    expect(await client.kv.get('later')).toBeNull();
    await client.close();
    const next = await writeAndLock(c);
    expect(next.revision).toBeGreaterThan(last.revision);
    expect(next.token).toBeGreaterThan(last.token);
    last = next;
    await stopAll();
  }
});

it('a member does not serve without the first member, or join one that restored something else', async () => {
  await restore('a', 'mixed');
  await restore('b', 'mixed', laterBackup);
  await restore('c', 'mixed', backup, '--bump-revision=0');
  expect(await reasonToWait('b', 'mixed')).toContain('"firstMember":"a"');
  const a = await start('a', 'mixed');
  expect(await reasonToWait('b', 'mixed')).toContain('was not restored from the same backup');
  expect(await reasonToWait('c', 'mixed')).toContain('was not restored from the same backup');
  expect((await callMember(a, memberList, { linearizable: false })).members).toHaveLength(1);
});

it('a member does not join an old cluster, even one from the same backup', async () => {
  for (const name of ['a', 'b'] as const) await restore(name, 'old');
  await restore('b', 'new');
  await start('a', 'source');
  expect(await reasonToWait('b', 'new')).toContain('was not restored from the same backup');
  await stopAll();
  const [a, b] = await Promise.all([start('a', 'old'), start('b', 'old')]);
  await untilVoting(b, a);
  const names = async () => (await callMember(a, memberList, { linearizable: true })).members.map(({ name }) => name);
  await expect.poll(names).toContain('b');
  await b.stop();
  expect(await reasonToWait('b', 'new')).toContain('from an earlier restore');
});
