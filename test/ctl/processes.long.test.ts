/** `quoratectl` as a real process: in shell pipelines, against etcd, and with child processes. */
import { execFile, spawn } from 'node:child_process';
import { chmodSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { requirePeer, useMembers } from '../harness/etcd.ts';
import { ctlMain, RunningCommand } from './running-command.ts';

const run = promisify(execFile);

describe.skipIf(!requirePeer('quorate'))('quoratectl in a shell', () => {
  const cluster = useMembers('quorate', 1);
  const folder = mkdtempSync(join(tmpdir(), 'quorate-ctl-shell-'));
  let env: NodeJS.ProcessEnv = {};

  beforeAll(() => {
    const command = join(folder, 'quoratectl');
    writeFileSync(command, `#!/bin/sh\nexec '${process.execPath}' '${ctlMain}' "$@"\n`);
    chmodSync(command, 0o755);
    const path = `${folder}${delimiter}${process.env['PATH']}`;
    env = { PATH: path, XDG_CONFIG_HOME: folder, QUORATE_ENDPOINTS: cluster().endpoints[0], HOME: folder };
  });
  afterAll(() => rmSync(folder, { recursive: true, force: true }));

  const shell = async (script: string): Promise<string> => (await run('bash', ['-c', script], { env })).stdout;

  it('loads the SDK only for commands that contact the cluster', async () => {
    // Prints the URL of each loaded module.
    const hooks = 'export const load = (url, context, next) => (process._rawDebug(url), next(url, context));';
    const hooked = `import { register } from 'node:module'; register('data:text/javascript,${encodeURIComponent(hooks)}');`;
    const importing = ['--import', `data:text/javascript,${encodeURIComponent(hooked)}`];
    const built = resolve(import.meta.dirname, '../../dist/ctl/main.js');
    const loadedBy = async (...args: readonly string[]): Promise<string> =>
      (await run(process.execPath, [...importing, built, ...args], { env })).stderr;
    const few = await loadedBy('version');
    expect(few).toContain('dist/ctl/run.js');
    expect(few.match(/dist\/client\S*/g)).toBeNull();
    expect(await loadedBy('members', 'ls')).toContain('dist/client/index.js');
  });

  it('put fails instead of storing an empty value if stdin is closed', async () => {
    const refused = { code: 2, stderr: expect.stringContaining('stdin is closed') };
    await expect(shell('quoratectl put closed <&-')).rejects.toMatchObject(refused);
    await expect(shell('quoratectl put closed </dev/null')).rejects.toMatchObject(refused);
    expect(await shell("printf '' | quoratectl put empty && quoratectl ls -o raw")).toBe('revision 2\nempty\n');
  });

  it('exits with 0 if the reader closes the pipe early', async () => {
    expect(await shell('set -o pipefail; quoratectl help | head -1')).toMatch(/^quoratectl inspects/);
  });

  it('reports ENOSPC on stdout and exits with 1', async () => {
    const failed = { code: 1, stderr: expect.stringMatching(/^quoratectl: cannot write to stdout: ENOSPC.*\n$/) };
    await expect(shell('quoratectl help > /dev/full')).rejects.toMatchObject(failed);
    await expect(shell('quoratectl put k v -o json > /dev/full')).rejects.toMatchObject({
      code: 1,
      stderr: expect.stringMatching(/^\{"error":.*"exitCode":1\}\}\n$/),
    });
  });

  it('exits with 2 on Ctrl-D at the password prompt', async () => {
    // Sends Ctrl-D once the prompt appears.
    const typing = `(while ! grep -q Password '${folder}/asked'; do sleep 0.1; done; printf '\\004'; sleep 1)`;
    const prompting = `${typing} | script -qefc 'quoratectl get k --user root' '${folder}/asked'`;
    await expect(shell(`touch '${folder}/asked'; ${prompting}`)).rejects.toMatchObject({ code: 2 });
  });

  it('completes commands, options and keys in bash, and quotes shell metacharacters', async () => {
    await shell("quoratectl put 'a $(touch hacked) key' x; quoratectl put 'plain' y");
    const complete = async (...words: readonly string[]): Promise<readonly string[]> => {
      const typed = ['quoratectl', ...words].map((word) => `'${word}'`).join(' ');
      const script = `eval "$(quoratectl completion bash)"; COMP_WORDS=(${typed}); COMP_CWORD=${words.length}
        _quoratectl; printf '%s\\n' "\${COMPREPLY[@]}"`;
      return (await shell(script)).split('\n').filter(Boolean);
    };
    expect(await complete('lo')).toEqual(['locks']);
    expect(await complete('locks', '')).toEqual(['ls', 'show', 'run', 'force']);
    expect(await complete('get', '--pre')).toEqual(['--prefix']);
    expect(await complete('get', '-o', 'j')).toEqual(['json', 'jsonl']);
    // Key completion returns nothing if it times out, so the test polls.
    await expect.poll(() => complete('get', 'p')).toEqual(['plain']);
    let quoted = '';
    await expect.poll(async () => ([quoted = ''] = await complete('get', 'a'))).toHaveLength(1);
    expect(await shell(`quoratectl get ${quoted}`)).toBe('x\n');
  });

  it('backup restore creates a data directory, and exits with 12 for a missing file', async () => {
    const data = join(folder, 'restored');
    await shell(`quoratectl backup save ${folder}/b.db && quoratectl backup restore ${folder}/b.db --data-dir ${data}`);
    expect(existsSync(join(data, 'identity.json'))).toBe(true);
    await expect(shell(`quoratectl backup restore ${folder}/nothing.db`)).rejects.toMatchObject({ code: 12 });
  });

  it('pipes a backup through gzip into restore, and fails if the reader closes the pipe', async () => {
    const restore = `quoratectl backup restore - --data-dir ${folder}/piped`;
    expect(await shell(`set -o pipefail; quoratectl backup save - | gzip | ${restore}`)).toContain('restored revision');
    expect(await shell('quoratectl backup save /dev/stdout | quoratectl backup check -')).toContain('SHA-256');
    await expect(shell('set -o pipefail; quoratectl backup save - | true')).rejects.toMatchObject({ code: 1 });
  });

  it('cron run executes a command once per scheduled time across several processes', async () => {
    const file = join(folder, 'runs');
    const rule = ['--rule', '* * * * * *', '--timezone', 'UTC'];
    const script = `echo $QUORATE_SCHEDULED_AT $QUORATE_TOKEN >> ${file}`;
    const runs = (): readonly string[] => (existsSync(file) ? readFileSync(file, 'utf8').trim().split('\n') : []);
    const started = [1, 2].map(
      () =>
        new RunningCommand(['cron', 'run', 'tick', ...rule, '--', 'sh', '-c', script], env as Record<string, string>),
    );
    await expect.poll(() => runs().length).toBeGreaterThanOrEqual(3);
    for (const command of started) command.signal('SIGTERM');
    expect(await Promise.all(started.map(({ ended }) => ended))).toEqual(
      started.map(() => ({ code: 0, signal: null })),
    );
    const slots = runs().map((line) => line.split(' ')[0]);
    expect(new Set(slots).size).toBe(slots.length);
    expect(await shell('quoratectl cron ls')).toMatch(/^tick +\* \* \* \* \* \* +UTC /m);
    expect(await shell('quoratectl cron history tick')).toContain('succeeded');
  });
});

describe.skipIf(!requirePeer('quorate', 'etcd 3.4', 'etcdctl'))('quoratectl against etcd', () => {
  const cluster = useMembers('etcd 3.4', 3);
  const ctl = async (...args: readonly string[]): Promise<string> => {
    const command = new RunningCommand(args, { QUORATE_ENDPOINTS: cluster().endpoints[0] ?? '' });
    const { code } = await command.ended;
    return `${command.output}${command.errors}${code === 0 ? '' : `exit code ${code}\n`}`;
  };

  it('puts, gets and deletes a key, and prints its history', async () => {
    await ctl('put', 'k', 'one');
    await ctl('put', 'k', 'two');
    expect(await ctl('get', 'k')).toBe('two\n');
    expect(await ctl('del', 'k')).toBe('1\n');
    expect(await ctl('get', 'k')).toBe('quoratectl: there is no key "k"\nexit code 3\n');
    expect(await ctl('history', 'k')).toMatch(/^REVISION .*\n\d+ +put +one\n\d+ +put +two\n\d+ +delete\n$/);
    const [, , second = ''] = (await ctl('history', 'k', '-o', 'raw')).split('\n');
    await ctl('compact', second);
    expect(await ctl('history', 'k')).toContain(`history begins at revision ${second}`);
    expect(await ctl('history', 'nothing')).toContain('exit code 3');
  });

  it('discovers all members from one endpoint, and reports their health', async () => {
    expect(await ctl('status')).toMatch(/^Healthy: 3 of 3 members reachable, m\d is the leader\n/);
    expect((await ctl('members', 'ls', '-o', 'raw')).split('\n')).toHaveLength(4);
    expect(await ctl('health', '--cluster', '-o', 'raw')).toMatch(/^(\S+ true\n){3}$/);
  });

  it('locks show prints the holder of a lock taken by etcdctl', async () => {
    const [endpoint = ''] = cluster().endpoints;
    const holder = spawn('etcdctl', [`--endpoints=${endpoint}`, 'lock', 'printer'], {
      env: { PATH: process.env['PATH'], ETCDCTL_API: '3' },
      stdio: ['ignore', 'pipe', 'ignore'],
    });
    await new Promise((held) => holder.stdout.once('data', held));
    expect(await ctl('locks', 'show', 'printer')).toMatch(
      /^lock printer of etcd's API\nheld by: lease [0-9a-f]{16}\nno waiters\n$/,
    );
    holder.kill('SIGINT');
    expect(await ctl('locks', 'ls')).toContain('exit code 1');
  });
});
