/** Tests `quorate restore --replace`, and a restore whose URL scheme differs from the one that the members use. */
import { once } from 'node:events';
import { cpSync, existsSync, lstatSync, mkdtempSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import fs from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { connect } from '../../../client/index.ts';
import { createConfig } from '../../../server/config/config.ts';
import type { RunningServer } from '../../../server/host/running-server.ts';
import { startServer } from '../../../server/server.ts';
import { Authority } from '../../harness/certificates.ts';
import { ANY_PORTS, freePort } from '../../harness/ports.ts';
import { callMember, memberList } from '../../integration/members-client.ts';
import { backUp, runRestore } from '../../integration/restoring.ts';
import { fileIn } from '../storage/disk-kit.ts';

const hooks = { beforeRename: (): void => undefined };
const { rename } = fs;

// Test files share their modules, so `vi.mock` would miss those that an earlier file has loaded.
beforeAll(() => {
  fs.rename = (from, to) => {
    hooks.beforeRename();
    return rename(from, to);
  };
  syncBuiltinESMExports();
});
afterAll(() => {
  fs.rename = rename;
  syncBuiltinESMExports();
});

const folder = mkdtempSync(join(tmpdir(), 'quorate-replace-'));
const [backup, badBackup] = [join(folder, 'backup.db'), join(folder, 'bad.db')];
const peerUrl = `http://127.0.0.1:${await freePort()}`;
const running: RunningServer[] = [];
const dataOf = (volume: string): string => join(folder, volume, 'data');
const options = { name: 'q-0', ...ANY_PORTS };

async function start(dataDir: string): Promise<RunningServer> {
  const server = await startServer(createConfig({ ...options, 'data-dir': dataDir }));
  running.push(server);
  return server;
}

/** Starts a member in `dataDir` and returns the value of the test key, or the error message if the start fails. */
async function valueIn(dataDir: string): Promise<string | undefined> {
  const server = await start(dataDir).catch((error: Error) => error.message);
  if (typeof server === 'string') return server;
  const client = await connect(server);
  const found = await client.kv.get('k');
  await client.close();
  await server.stop();
  return found?.text();
}

/** Returns the data directory of a new volume, in which the test key has the value "old". */
function oldData(volume: string): string {
  cpSync(join(folder, 'original'), join(folder, volume), { recursive: true });
  return dataOf(volume);
}

const replace = (file: string, dataDir: string, ...flags: readonly string[]) =>
  runRestore(file, '--replace', '--name=q-0', `--data-dir=${dataDir}`, `--listen-peer-urls=${peerUrl}`, ...flags);
const UNFINISHED = expect.stringContaining('did not finish');

beforeAll(async () => {
  const server = await start(dataOf('original'));
  const client = await connect(server);
  await client.kv.put('k', 'saved');
  writeFileSync(backup, await backUp(server));
  writeFileSync(badBackup, 'not a backup');
  await client.kv.put('k', 'old');
  await client.close();
  await server.stop();
});
afterEach(() => Promise.all(running.splice(0).map((server) => server.stop())));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

describe('quorate restore --replace', () => {
  it('keeps one copy of the replaced data, next to the target of a symlinked data directory', async () => {
    const data = oldData('twice');
    const link = join(folder, 'link');
    symlinkSync(data, link);
    expect((await replace(backup, link)).out).toContain('data.before-restore');
    expect([await valueIn(link), await valueIn(`${data}.before-restore`)]).toEqual(['saved', 'old']);
    expect(await replace(backup, `${link}/`)).toMatchObject({ reason: 'stopped', error: '' });
    expect(await valueIn(`${data}.before-restore`)).toBe('saved');
    expect(readdirSync(join(folder, 'twice'))).toEqual(['data', 'data.before-restore']);
    expect(readdirSync(`${data}.before-restore`)).toEqual(expect.arrayContaining(readdirSync(data)));
    expect(lstatSync(link).isSymbolicLink()).toBe(true);
  });

  it('does not overwrite its safety copy of the original data when it runs several times in a row', {
    tags: 'expensive',
  }, async () => {
    const data = oldData('repeated');
    for (const _ of [1, 2, 3]) expect((await replace(backup, data)).out).toContain('data.before-restore');
    expect([await valueIn(data), await valueIn(`${data}.before-restore`)]).toEqual(['saved', 'old']);
  });

  it('ignores temporary files that a crash has left, as a start does', { tags: 'expensive' }, async () => {
    const data = oldData('leftovers');
    const current = relative(data, fileIn(data, /CURRENT$/));
    for (const name of ['identity.json', 'revision-times', current, 'raft-log/next', 'raft-log/synced'])
      for (const suffix of ['part', 'tmp']) writeFileSync(join(data, `${name}.${suffix}`), 'half');
    expect(await valueIn(data)).toBe('old');
    expect(await replace(backup, data)).toMatchObject({ reason: 'stopped', error: '' });
    expect([await valueIn(data), await valueIn(`${data}.before-restore`)]).toEqual(['saved', 'old']);
  });

  it('keeps the existing data in place if the backup is invalid', async () => {
    const data = oldData('invalid');
    expect((await replace(badBackup, data)).reason).toBe('badBackup');
    expect(readdirSync(join(folder, 'invalid'))).toEqual(['data']);
    expect(await valueIn(data)).toBe('old');
  });

  it('blocks startup after a failed restore into an empty volume, so that the member cannot start empty', async () => {
    const data = dataOf('new');
    expect((await replace(join(folder, 'absent.db'), data)).reason).toBe('badBackup');
    expect(await valueIn(data)).toEqual(UNFINISHED);
    expect((await replace(backup, data)).out).not.toContain('before-restore');
    expect(await valueIn(data)).toBe('saved');
  });

  it('replaces a data directory whose identity.json (member and cluster IDs) is missing', async () => {
    const data = oldData('corrupt');
    rmSync(join(data, 'identity.json'));
    expect(await replace(backup, data)).toMatchObject({ reason: 'stopped', error: '' });
    expect(await valueIn(data)).toBe('saved');
    expect(readdirSync(`${data}.before-restore`)).toEqual(['raft-log', 'revision-times', 'state-db']);
  });

  it('does not lose the old data if it is killed midway and then run again', { tags: 'expensive' }, async () => {
    const data = oldData('killed');
    const copies: string[] = [];
    // A copy of the volume before a rename is what a kill at that moment leaves. Earlier renames change no old data.
    hooks.beforeRename = () => {
      if (!existsSync(`${data}.before-restore`)) return;
      const volume = `killed-${copies.length}`;
      cpSync(join(folder, 'killed'), join(folder, volume), { recursive: true });
      copies.push(dataOf(volume));
    };
    await replace(backup, data);
    hooks.beforeRename = () => undefined;
    const outcomes = new Set<string | undefined>();
    for (const copy of copies) {
      outcomes.add(await valueIn(copy));
      expect(await replace(backup, copy)).toMatchObject({ reason: 'stopped', error: '' });
      expect(await valueIn(`${copy}.before-restore`)).toBe('old');
    }
    expect([...outcomes]).toEqual(['old', UNFINISHED]);
    expect(await valueIn(copies.at(-1) ?? '')).toBe('saved');
  });

  it('refuses to replace a data directory that a running member uses', async () => {
    const data = oldData('running');
    await start(data);
    expect(await replace(backup, data)).toMatchObject({ reason: 'dataDirLocked' });
    expect(readdirSync(join(folder, 'running'))).toEqual(['data']);
  });

  it('refuses to replace the data while another member of --initial-cluster accepts connections', async () => {
    const data = oldData('peer');
    const port = await freePort();
    const peer = createServer((socket) => socket.on('error', () => undefined).end('SETTINGS')).listen(
      port,
      '127.0.0.1',
    );
    await once(peer, 'listening');
    const result = await replace(backup, data, `--initial-cluster=q-0=${peerUrl},q-1=https://127.0.0.1:${port}`);
    peer.close();
    expect(result).toMatchObject({ reason: 'badDataDir', error: expect.stringContaining(`127.0.0.1:${port} accepts`) });
    expect(existsSync(`${data}.before-restore`)).toBe(false);
  });
});

describe('quorate restore and TLS', () => {
  it.each([[[]], [['--peer-cert-file=absent.crt', '--peer-key-file=absent.key']]])(
    'a restore with https URLs needs no certificate (flags: %j)',
    async (flags) => {
      const urls = ['peer', 'client'].map((port) => `--listen-${port}-urls=https://127.0.0.1:0`);
      const result = await runRestore(backup, `--data-dir=${dataOf(`tls-${flags.length}`)}`, ...urls, ...flags);
      expect(result).toMatchObject({ reason: 'stopped', error: '' });
    },
  );

  it('members can join over https after a restore with http peer URLs', { tags: 'expensive' }, async () => {
    const ports = [await freePort(), await freePort()];
    const cluster = (scheme: string): string => ports.map((port, n) => `q-${n}=${scheme}://127.0.0.1:${port}`).join();
    const flags = [`--listen-peer-urls=http://127.0.0.1:${ports[0]}`, `--initial-cluster=${cluster('http')}`];
    expect(
      (await runRestore(backup, '--name=q-0', `--data-dir=${dataOf('pod-0')}`, '--wait-for-majority=false', ...flags))
        .error,
    ).toBe('');
    const authority = new Authority();
    const { certFile, keyFile } = authority.issue('peer');
    for (const [number, port] of ports.entries()) {
      const config = createConfig({
        ...options,
        name: `q-${number}`,
        'data-dir': dataOf(`pod-${number}`),
        'listen-peer-urls': `https://127.0.0.1:${port}`,
        'initial-cluster': cluster('https'),
        'peer-cert-file': certFile,
        'peer-key-file': keyFile,
        'peer-trusted-ca-file': authority.certFile,
      });
      running.push(await startServer({ ...config, joinsByItself: true }, { signal: AbortSignal.timeout(10_000) }));
    }
    const listed = async (): Promise<readonly string[]> => {
      const { members } = await callMember(running[0] as RunningServer, memberList, { linearizable: true });
      return members.map(({ name, peerURLs }) => `${name}=${peerURLs.join()}`).sort();
    };
    await expect.poll(listed).toEqual(cluster('https').split(','));
  });
});
