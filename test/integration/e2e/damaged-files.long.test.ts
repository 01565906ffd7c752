/** Damages the data directory of a running member in the ways of cleanup jobs and late mounts, on both engines. */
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
import { needsRocksdb } from '../../harness/rocksdb.ts';

const root = fs.mkdtempSync(join(tmpdir(), 'quorate-damaged-'));
const processes: RunningProcess[] = [];
afterAll(async () => {
  await Promise.all(processes.map((one) => one.stop()));
  fs.rmSync(root, { recursive: true, force: true });
});

/** The expected end after each kind of file is deleted, and after it is emptied. */
const ENDS: readonly [file: RegExp, deleted: End, emptied: End][] = [
  [/^identity\.json$/, 'rewritten', 'rewritten'],
  [/\/CURRENT$/, 'rewritten', 'rewritten'],
  [/\/MANIFEST-\d+$/, 'reported', 'reported'],
  [/\/\d+\.(ldb|sst)$/, 'reported', 'reported'],
  [/\/\d+\.log$/, 'flushed', 'flushed'],
  // All other files at once.
  [/^(?!identity\.json$|.*\/(CURRENT|MANIFEST-\d+|\d+\.(ldb|sst|log))$)/, 'harmless', 'harmless'],
];
type End = 'rewritten' | 'flushed' | 'reported' | 'harmless';
const CASES = ENDS.flatMap(([file, deleted, emptied]) => [
  { file, how: 'deleted', end: deleted, damage: (path: string) => fs.rmSync(path) },
  { file, how: 'emptied', end: emptied, damage: (path: string) => fs.truncateSync(path) },
]);

/** Permissions do not apply to root, unless it gives up these capabilities. */
const WITHOUT_PRIVILEGES = process.getuid?.() === 0 ? ['setpriv', '--bounding-set=-dac_override,-dac_read_search'] : [];

const filesIn = (directory: string): string[] =>
  fs
    .readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .filter((name) => fs.statSync(join(directory, name)).isFile());
const contentOf = (directory: string) =>
  Object.fromEntries(filesIn(directory).map((name) => [name, fs.readFileSync(join(directory, name), 'base64')]));
const keysOf = async (client: Client) => (await client.kv.list({ prefix: '' })).entries.map(({ key }) => key);

describe.runIf(requirePeer('quorate')).each(['classic-level', ...(needsRocksdb() ? ['rocksdb'] : [])])(
  '%s',
  (engine) => {
    const template = join(root, `${engine}-template`);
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
      const flags = [`--data-dir=${directory}`, `--storage-engine=${engine}`, ...ports];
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
      await keysAfterStart(template);
    });

    it.concurrent.for(CASES)('$end if $file is $how', async ({ file, end, damage }, { expect }) => {
      const directory = copyOfTemplate();
      const { member, client, stop, ctl, metrics } = await start(directory);
      await client.kv.put('2 in the WAL', 'v');
      const files = filesIn(directory).filter((name) => file.test(name));
      expect(files).not.toEqual([]);
      for (const name of files) damage(join(directory, name));
      await client.kv.put('3 after the damage', 'v');
      const all = ['1 in a table', '2 in the WAL', '3 after the damage'];
      if (end !== 'reported') {
        if (end === 'rewritten') await expect.poll(() => member.logTail()).toContain('is rewritten');
        if (end === 'flushed')
          await expect.poll(() => member.logTail()).toMatch(/"level":"error".*write-ahead log .* was /);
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
      const restore = [quorateMain, 'restore', backup, `--data-dir=${restored}`, `--storage-engine=${engine}`];
      await promisify(execFile)(process.execPath, restore);
      expect(await keysAfterStart(restored)).toEqual(all);
    });

    it.concurrent('reads old revisions although its WAL was emptied and may not be flushed', async ({ expect }) => {
      const directory = copyOfTemplate();
      const { client, stop, metrics } = await start(directory);
      const { revision } = await client.kv.put('key', 'old');
      await client.kv.put('key', 'new');
      fs.rmSync(join(directory, engine, 'LOCK'));
      for (const name of filesIn(directory)) if (name.endsWith('.log')) fs.truncateSync(join(directory, name));
      await expect.poll(metrics).toContain('\nquorate_restart_files_damaged 1\n');
      expect((await client.kv.get('key', { revision }))?.text()).toBe('old');
      await stop();
    });

    it.concurrent("reports a deleted link to the engine's directory", async ({ expect }) => {
      const directory = copyOfTemplate();
      const link = join(directory, engine);
      fs.renameSync(link, `${directory}.engine`);
      fs.symlinkSync(`${directory}.engine`, link);
      const { member, stop, metrics } = await start(directory);
      fs.unlinkSync(link);
      await expect.poll(metrics).toContain('\nquorate_restart_files_damaged 1\n');
      expect(member.logTail()).toContain(`${link} no longer leads to the data`);
      await stop();
    });

    it.concurrent('exits when a second member on other ports has opened its store, which keeps all writes', async ({
      expect,
    }) => {
      const directory = copyOfTemplate();
      const first = await start(directory);
      await first.client.kv.put('2 in the WAL', 'v');
      fs.rmSync(join(directory, engine, 'LOCK'));
      await expect.poll(async () => (await first.ctl('doctor')).output).toMatch(/warning: .*LOCK was deleted/);
      const second = await start(directory);
      await expect(first.client.kv.put('lost', 'v', { timeout: 3_000 })).rejects.toThrow();
      expect(await first.member.exited).toMatchObject({ code: 4 });
      await second.client.kv.put('3 on the second', 'v');
      await Promise.all([first.stop(), second.stop()]);
      expect(await keysAfterStart(directory)).toEqual(['1 in a table', '2 in the WAL', '3 on the second']);
    });

    it.concurrent.for([
      ['any access', 0o000],
      ['write access', 0o500],
    ] as const)('is reached by doctor without %s to its files', async ([, mode], { expect }) => {
      const directory = copyOfTemplate();
      const { client, stop, ctl } = await start(directory, WITHOUT_PRIVILEGES);
      await client.kv.put('2 in the WAL', 'v');
      const doctor = async () => (await ctl('doctor')).output;
      fs.chmodSync(join(directory, engine), mode);
      await expect.poll(doctor).toMatch(/CRITICAL: \w+ could not restart: the member has lost access to its files/);
      expect(await ctl('snapshot', 'save', `${directory}.db`)).toMatchObject({ code: 0 });
      fs.chmodSync(join(directory, engine), 0o700);
      await expect.poll(doctor).not.toContain('could not restart');
      await stop();
    });

    it.runIf(process.getuid?.() === 0)(
      'changes no file that it reaches only through a capability',
      async ({ expect }) => {
        const directory = copyOfTemplate();
        // Only the engine's directory belongs to root.
        for (const parent of [root, join(directory, '..')]) fs.chmodSync(parent, 0o755);
        for (const name of ['', 'identity.json']) fs.chownSync(join(directory, name), 65534, 0);
        fs.chmodSync(join(directory, engine), 0o700);
        const before = contentOf(join(directory, engine));
        const launcher = ['setpriv', '--reuid=65534', '--inh-caps=+dac_override', '--ambient-caps=+dac_override'];
        await expect(start(directory, launcher)).rejects.toThrow(/permission denied.*CURRENT/);
        expect(contentOf(join(directory, engine))).toEqual(before);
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
  },
);
