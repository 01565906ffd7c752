/** Login and TLS settings of quoratectl: their sources, their precedence and their errors. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createAdmin } from '../../../client/index.ts';
import { createConfig } from '../../../server/config/config.ts';
import type { RunningServer } from '../../../server/host/running-server.ts';
import { startServer } from '../../../server/server.ts';
import { freePort } from '../../harness/ports.ts';
import { runCtl } from '../fake-host.ts';

const folder = mkdtempSync(join(tmpdir(), 'quorate-ctl-access-'));
let server: RunningServer;
let environment: Readonly<Record<string, string>>;

beforeAll(async () => {
  server = await startServer(
    createConfig({
      'data-dir': ':memory:',
      'listen-client-urls': 'http://127.0.0.1:0',
      'listen-peer-urls': `http://127.0.0.1:${await freePort()}`,
    }),
  );
  environment = { QUORATE_ENDPOINTS: server.clientUrls[0] ?? '', XDG_CONFIG_HOME: folder };
});
afterAll(async () => {
  await server.stop();
  rmSync(folder, { recursive: true });
});

it('quoratectl rejects --cert without --key, and --key without --cert', async () => {
  const secure = { ...environment, QUORATE_ENDPOINTS: (server.clientUrls[0] ?? '').replace('http:', 'https:') };
  for (const option of ['--cert', '--key']) {
    const { code, errors } = await runCtl(['get', 'x', option, 'file'], { environment: secure });
    expect([code, errors]).toEqual([2, expect.stringContaining('give both --cert and --key')]);
  }
});

describe('quoratectl with authentication enabled', () => {
  const passwordFile = join(folder, 'root');
  const as = (...args: readonly string[]): Promise<number> => runCtl(args, { environment }).then(({ code }) => code);

  beforeAll(async () => {
    writeFileSync(passwordFile, 'secret\n');
    for (const [line, input] of [
      ['user add root', 'secret\n'],
      ['user grant-role root root', ''],
      ['user add alice', "alice's\n"],
      ['auth enable', ''],
    ] as const) {
      expect((await runCtl(line.split(' '), { environment, input })).code, line).toBe(0);
    }
  });

  it('exits with 6 for missing credentials, a wrong password or a missing permission', async () => {
    expect(await as('get', 'x')).toBe(6);
    expect(await as('put', 'x', 'y')).toBe(6);
    expect(await as('status')).toBe(6);
    expect(await as('get', 'x', '--user', 'root:wrong')).toBe(6);
    expect(await as('get', 'x', '--user', "alice:alice's")).toBe(6);
  });

  it('reports no change that it did not make', async () => {
    const asRoot = (line: string) => runCtl([...line.split(' '), '--user', 'root:secret'], { environment });
    await asRoot('user add node --no-password');
    expect(await asRoot('user passwd node:new')).toMatchObject({
      code: 1,
      output: '',
      errors: expect.stringContaining('--no-password'),
    });
    const admin = createAdmin(server.clientUrls, { auth: { user: 'root', passwordFile }, timeout: 60_000 });
    await expect(admin.users.changePassword('node', 'new').finally(() => admin.close())).rejects.toThrow(
      'still has none',
    );
    expect((await asRoot('user grant-role root root')).output).toBe('user root already has role root\n');
  });

  it.each(['user list', 'compact 1', 'history x', 'locks show x'])(
    'names the user when it denies `%s`',
    async (line) => {
      const { code, errors } = await runCtl([...line.split(' '), '--user', "alice:alice's"], { environment });
      expect([code, errors]).toEqual([6, expect.stringContaining('the user "alice"')]);
    },
  );

  it('reads credentials from flags, a password file or the environment', async () => {
    expect(await as('put', 'x', 'y', '--user', 'root', '--password-file', passwordFile)).toBe(0);
    expect(await as('get', 'x', '--user', 'root:secret')).toBe(0);
    const login = { ...environment, QUORATE_USER: 'root', QUORATE_PASSWORD_FILE: passwordFile };
    expect((await runCtl(['get', 'x'], { environment: login })).output).toBe('y\n');
    expect((await runCtl(['status', '-o', 'raw'], { environment: login })).output).toBe('default leader\n');
    expect((await runCtl(['context', 'show', '--user', 'root:secret'], { environment })).output).not.toContain(
      'secret',
    );
  });

  it('names the missing flag if only the user or only the password is given', async () => {
    const { code, errors } = await runCtl(['get', 'x', '--user', 'root'], { environment });
    expect([code, errors]).toEqual([2, expect.stringContaining('--password-file')]);
    const alone = await runCtl(['get', 'x', '--password-file', passwordFile], { environment });
    expect([alone.code, alone.errors]).toEqual([2, expect.stringContaining('--user')]);
  });

  it('does not send the credentials of a saved context to other endpoints', async () => {
    const context = ['--endpoints', 'other:2379', '--user', 'root', '--password-file', passwordFile];
    expect(await as('context', 'set', 'elsewhere', ...context)).toBe(0);
    expect(await as('get', 'x')).toBe(6);
    expect((await runCtl(['context', 'show', '-o', 'raw'], { environment })).output).not.toContain('user=');
    const named = await runCtl(['context', 'show', '-o', 'raw', '--context', 'elsewhere'], { environment });
    expect(named.output).toContain('endpoints=other:2379\nuser=root\n');
  });
});
