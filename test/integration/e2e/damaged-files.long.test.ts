/** Damages the data directory of a running member in the ways of cleanup jobs and late mounts. */
import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, it } from 'vitest';
import { type Client, connect } from '../../../client/index.ts';
import { silentLogger } from '../../../client/lib/logger.ts';
import { runCtl } from '../../ctl/fake-host.ts';
import { quorateMain, requirePeer, untilServing } from '../../harness/etcd.ts';
import { freePort } from '../../harness/ports.ts';
import { type RunningProcess, startProcess } from '../../harness/process.ts';

const root = fs.mkdtempSync(join(tmpdir(), 'quorate-damaged-'));
const processes: RunningProcess[] = [];
afterAll(async () => {
  await Promise.all(processes.map((one) => one.stop()));
  fs.rmSync(root, { recursive: true, force: true });
});

/** The expected end after each kind of file is deleted, and after it is emptied. */
const ENDS: readonly [file: RegExp, deleted: End, emptied: End][] = [
  [/^identity\.json$/, 'rewritten', 'rewritten'],
  [/\/(CURRENT|OPTIONS-\d+)$/, 'rewritten', 'rewritten'],
  [/\/MANIFEST-\d+$/, 'reported', 'reported'],
  [/\.sst$/, 'reported', 'reported'],
  [/\.seg$/, 'log rewritten', 'log rewritten'],
  // Each append writes the whole sync mark.
  [/\/synced$/, 'log rewritten', 'harmless'],
  // All other files at once.
  [/^(?!identity\.json$|.*\/(CURRENT|synced|(OPTIONS|MANIFEST)-\d+|\d+\.(sst|seg))$)/, 'harmless', 'harmless'],
];
type End = 'rewritten' | 'log rewritten' | 'reported' | 'harmless';
const CASES = ENDS.flatMap(([file, deleted, emptied]) => [
  { file, how: 'deleted', end: deleted, damage: (path: string) => fs.rmSync(path) },
  { file, how: 'emptied', end: emptied, damage: (path: string) => fs.truncateSync(path) },
]);

/** Permissions do not apply to root, unless it gives up these capabilities. */
const WITHOUT_PRIVILEGES = process.getuid?.() === 0 ? ['setpriv', '--bounding-set=-dac_override,-dac_read_search'] : [];

const FOLDERS = ['state-db', 'raft-log'];

const filesIn = (directory: string): string[] =>
  fs
    .readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .filter((name) => fs.statSync(join(directory, name)).isFile());
const contentOf = (directory: string) =>
  Object.fromEntries(filesIn(directory).map((name) => [name, fs.readFileSync(join(directory, name), 'base64')]));
const keysOf = async (client: Client) => (await client.kv.list({ prefix: '' })).entries.map(({ key }) => key);

describe.runIf(requirePeer('quorate'))('a running member', () => {
  const template = join(root, 'template');
  const newDirectory = (): string => join(fs.mkdtempSync(join(root, 'member-')), 'data');
  const copyOfTemplate = (): string => {
    const directory = newDirectory();
    fs.cpSync(template, directory, { recursive: true });
    return directory;
  };

  async function start(directory: string, launcher: readonly string[] = []) {
    const endpoint = `127.0.0.1:${await freePort()}`;
    const ports = [
      `--listen-client-urls=http://${endpoint}`,
      `--listen-peer-urls=http://127.0.0.1:${await freePort()}`,
    ];
    const flags = [`--data-dir=${directory}`, ...ports];
    const [command = '', ...args] = [...launcher, process.execPath, quorateMain, ...flags];
    const member = await startProcess({ command, args, logFile: join(root, `${endpoint}.txt`) });
    processes.push(member);
    await untilServing(member, endpoint);
    const client = await connect(endpoint, { timeout: 30_000, logger: silentLogger });
    const stop = async (): Promise<void> => {
      await client.close({ timeout: 0 });
      member.signal('SIGTERM');
      await member.exited;
    };
    const ctl = (...words: string[]) => runCtl(words, { environment: { QUORATE_ENDPOINTS: endpoint } });
    const metrics = async () => (await fetch(`http://${endpoint}/metrics`)).text();
    return { member, client, stop, ctl, metrics };
  }

  async function keysAfterStart(directory: string) {
    const { client, stop } = await start(directory);
    const keys = await keysOf(client);
    await stop();
    return keys;
  }

  beforeAll(async () => {
    const { client, stop } = await start(template);
    await client.kv.put('1 in a table', 'v');
    await stop();
  });

  it.concurrent.for(CASES)('$end if $file is $how', async ({ file, end, damage }, { expect }) => {
    const directory = copyOfTemplate();
    const { member, client, stop, ctl, metrics } = await start(directory);
    await client.kv.put('2 in the log', 'v');
    const files = filesIn(directory).filter((name) => file.test(name));
    expect(files).not.toEqual([]);
    for (const name of files) damage(join(directory, name));
    await client.kv.put('3 after the damage', 'v');
    const all = ['1 in a table', '2 in the log', '3 after the damage'];
    if (end !== 'reported') {
      if (end === 'rewritten') await expect.poll(() => member.logTail()).toContain('is rewritten');
      if (end === 'log rewritten')
        await expect.poll(() => member.logTail()).toMatch(/"level":"error".*The log is rewritten/);
      expect(await metrics()).toContain('\nquorate_restart_files_damaged 0\n');
      await stop();
      return expect(await keysAfterStart(directory)).toEqual(all);
    }
    await expect.poll(metrics).toContain('\nquorate_restart_files_damaged 1\n');
    expect(member.logTail()).toMatch(/"level":"error".*could not restart/);
    expect((await ctl('doctor')).output).toMatch(/CRITICAL: \w+ could not restart/);
    const [backup, restored] = [`${directory}.db`, newDirectory()];
    expect(await ctl('snapshot', 'save', backup)).toMatchObject({ code: 0 });
    expect(await keysOf(client)).toEqual(all);
    await stop();
    const restore = [quorateMain, 'restore', backup, `--data-dir=${restored}`];
    await promisify(execFile)(process.execPath, restore);
    expect(await keysAfterStart(restored)).toEqual(all);
  });

  it.concurrent('reads old revisions although its log was emptied and cannot be rewritten', async ({ expect }) => {
    const directory = copyOfTemplate();
    const { client, stop, metrics } = await start(directory);
    const { revision } = await client.kv.put('key', 'old');
    await client.kv.put('key', 'new');
    for (const name of filesIn(directory)) if (/MANIFEST|\.seg$/.test(name)) fs.truncateSync(join(directory, name));
    await expect.poll(metrics).toContain('\nquorate_restart_files_damaged 1\n');
    expect((await client.kv.get('key', { revision }))?.text()).toBe('old');
    await stop();
  });

  it.concurrent.for(FOLDERS)(
    'keeps serving without the link to its folder %s, and reports that',
    async (folder, { expect }) => {
      const directory = copyOfTemplate();
      const [link, target] = [join(directory, folder), `${directory}.linked`];
      fs.renameSync(link, target);
      fs.symlinkSync(target, link);
      const { member, client, stop, metrics } = await start(directory);
      fs.unlinkSync(link);
      await client.kv.put('2 in the log', 'v');
      await expect.poll(metrics).toContain('\nquorate_restart_files_damaged 1\n');
      expect(member.logTail()).toContain(`${link} no longer leads to the data`);
      await stop();
      fs.symlinkSync(target, link);
      expect(await keysAfterStart(directory)).toEqual(['1 in a table', '2 in the log']);
    },
  );

  it.concurrent('exits when a second member on other ports has opened its store, which keeps all writes', async ({
    expect,
  }) => {
    const directory = copyOfTemplate();
    const first = await start(directory);
    await first.client.kv.put('2 in the log', 'v');
    fs.rmSync(join(directory, 'state-db', 'LOCK'));
    await expect.poll(async () => (await first.ctl('doctor')).output).toMatch(/warning: .*LOCK was deleted/);
    // RocksDB has a lock file too.
    await expect(start(directory)).rejects.toThrow('exited with 3');
    await first.client.kv.put('2 in the log', 'again');
    for (const name of filesIn(directory)) if (name.endsWith('LOCK')) fs.rmSync(join(directory, name));
    const second = await start(directory);
    await expect(first.client.kv.put('lost', 'v', { timeout: 3_000 })).rejects.toThrow();
    expect(await first.member.exited).toMatchObject({ code: 4 });
    await second.client.kv.put('3 on the second', 'v');
    await Promise.all([first.stop(), second.stop()]);
    expect(await keysAfterStart(directory)).toEqual(['1 in a table', '2 in the log', '3 on the second']);
  });

  it.concurrent.for([
    ['any access', 'state-db', 0o000],
    ['write access', 'state-db', 0o500],
    ['any access', 'raft-log', 0o000],
    ['write access', 'raft-log', 0o500],
  ] as const)('is reached by doctor without %s to %s', async ([, folder, mode], { expect }) => {
    const directory = copyOfTemplate();
    const { client, stop, ctl } = await start(directory, WITHOUT_PRIVILEGES);
    await client.kv.put('2 in the log', 'v');
    const doctor = async () => (await ctl('doctor')).output;
    fs.chmodSync(join(directory, folder), mode);
    await expect.poll(doctor).toMatch(/CRITICAL: \w+ could not restart: the member has lost access to its files/);
    expect(await ctl('snapshot', 'save', `${directory}.db`)).toMatchObject({ code: 0 });
    fs.chmodSync(join(directory, folder), 0o700);
    await expect.poll(doctor).not.toContain('could not restart');
    await stop();
  });

  it.runIf(process.getuid?.() === 0)(
    'changes no file that it reaches only through a capability',
    async ({ expect }) => {
      const directory = copyOfTemplate();
      // The member's user owns the data directory and identity.json, but root owns the state's folder.
      for (const parent of [root, join(directory, '..')]) fs.chmodSync(parent, 0o755);
      for (const name of ['', 'identity.json']) fs.chownSync(join(directory, name), 65534, 0);
      fs.chmodSync(join(directory, 'state-db'), 0o700);
      const before = contentOf(join(directory, 'state-db'));
      const launcher = ['setpriv', '--reuid=65534', '--inh-caps=+dac_override', '--ambient-caps=+dac_override'];
      await expect(start(directory, launcher)).rejects.toThrow(/permission denied.*state-db/);
      expect(contentOf(join(directory, 'state-db'))).toEqual(before);
    },
  );

  it.concurrent('changes no file of a volume that is mounted late', async ({ expect }) => {
    const [directory, volume] = [newDirectory(), copyOfTemplate()];
    const { member, client, stop } = await start(directory);
    await client.kv.put('early', 'v');
    const before = contentOf(volume);
    fs.renameSync(directory, `${directory}.hidden`);
    fs.renameSync(volume, directory);
    await expect(client.kv.put('late', randomBytes(1 << 20), { timeout: 3_000 })).rejects.toThrow();
    expect(await member.exited).toMatchObject({ code: 4 });
    await stop();
    expect(contentOf(directory)).toEqual(before);
  });

  it.concurrent('keeps serving while its link is recreated, and reports a link to another directory', async ({
    expect,
  }) => {
    const [link, volume] = [newDirectory(), copyOfTemplate()];
    fs.symlinkSync(volume, link);
    const { client, stop, metrics } = await start(link);
    fs.unlinkSync(link);
    await client.kv.put('2 without a link', 'v');
    fs.symlinkSync(copyOfTemplate(), link);
    await expect.poll(metrics).toContain('\nquorate_restart_files_damaged 1\n');
    fs.unlinkSync(link);
    fs.symlinkSync(volume, link);
    await expect.poll(metrics).toContain('\nquorate_restart_files_damaged 0\n');
    await stop();
    expect(await keysAfterStart(link)).toEqual(['1 in a table', '2 without a link']);
  });
});
