/** Command lines, transaction scripts and files as users of etcdctl write them. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { createConfig } from '../../../server/config/config.ts';
import type { RunningServer } from '../../../server/host/running-server.ts';
import { startServer } from '../../../server/server.ts';
import { freePort } from '../../harness/ports.ts';
import { type Outcome, runCtl } from '../fake-host.ts';

const folder = mkdtempSync(join(tmpdir(), 'quorate-ctl-input-'));
let server: RunningServer;

beforeAll(async () => {
  const urls = {
    'listen-client-urls': 'http://127.0.0.1:0',
    'listen-peer-urls': `http://127.0.0.1:${await freePort()}`,
  };
  server = await startServer(createConfig({ 'data-dir': ':memory:', ...urls }));
});
afterAll(async () => {
  await server.stop();
  rmSync(folder, { recursive: true });
});

function ctl(line: string, input = ''): Promise<Outcome> {
  const environment = { QUORATE_ENDPOINTS: server.clientUrls[0] ?? '', XDG_CONFIG_HOME: folder };
  return runCtl(line.split(' '), { environment, input });
}

it('quoratectl txn stores a JSON value with its quotes, and does not delete by prefix with --prefix=false', async () => {
  await ctl('txn', '\nput json {"port":80}\n\n\n');
  expect((await ctl('txn', '\ndel j --prefix=false\n\n\n')).code).toBe(0);
  expect((await ctl('get json -o raw')).output).toBe('{"port":80}');
});

it.each(['value("a") == "0"\n\n\nput no 1\n', 'value("a") >= "0"\n\n\nput no 1\n', '\nput no "1\n'])(
  'quoratectl txn rejects the malformed script %j and writes nothing',
  async (script) => {
    expect((await ctl('txn', script)).code).toBe(2);
    expect((await ctl('get no')).code).toBe(3);
  },
);

it.each(['--password hunter2 get a', 'get a --endpoints http://root:hunter2@127.0.0.1:1'])(
  'quoratectl omits the password from its usage error for the arguments `%s`',
  async (line) => {
    const { code, errors } = await ctl(line);
    expect([code, errors]).toEqual([2, expect.not.stringContaining('hunter2')]);
  },
);

it('quoratectl combines repeated --endpoints flags', async () => {
  expect((await ctl('context show -o raw --endpoints a:1 --endpoints b:1')).output).toContain('endpoints=a:1,b:1\n');
});

it('quoratectl user add --no-password keeps a colon in the name', async () => {
  await ctl('user add system:node --no-password');
  expect((await ctl('user list -o raw')).output).toContain('system:node\n');
});

it.each(['json', 'jsonl'])('quoratectl -o %s escapes control and bidirectional characters', async (format) => {
  await ctl('put odd \u009b\u202e');
  expect((await ctl(`get odd -o ${format}`)).output).toContain('\\u009b\\u202e');
});

it('quoratectl reads UTF-16 password and config files, and saves --cacert as an absolute path', async () => {
  expect((await ctl('context set a --cacert ca.pem -o json')).output).toContain(JSON.stringify(resolve('ca.pem')));
  writeFileSync(join(folder, 'quorate/contexts.json'), '\ufeff{"version":1}\r\n', 'utf16le');
  writeFileSync(join(folder, 'password'), '\ufeffsecret\r\n\r\n', 'utf16le');
  await ctl('user add root', '\ufeffsecret\r\n');
  await ctl('user grant-role root root');
  expect((await ctl('auth enable')).code).toBe(0);
  expect((await ctl(`auth disable --user root --password-file ${join(folder, 'password')}`)).code).toBe(0);
});
