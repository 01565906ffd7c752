/** Runs etcdctl, the SDK, quoratectl and the import with the same environment variables against real etcd. */
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, afterEach, beforeAll, describe, expect, it, vi } from 'vitest';
import { connect } from '../../client/index.ts';
import { silentLogger } from '../../client/lib/logger.ts';
import { importEtcd } from '../../server/import-etcd.ts';
import { runCtl } from '../ctl/fake-host.ts';
import { Authority } from '../harness/certificates.ts';
import { newerEtcdFolder, planMembers, requirePeer, startMember, untilServing } from '../harness/etcd.ts';
import { freePort } from '../harness/ports.ts';
import type { RunningProcess } from '../harness/process.ts';
import { runCommand } from './restoring.ts';

type Variables = Record<string, string>;

const etcdctl = (env: Variables, command: string): Promise<unknown> =>
  promisify(execFile)(
    join(newerEtcdFolder, 'etcdctl'),
    ['--dial-timeout=30s', '--command-timeout=30s', ...command.split(' ')],
    { env },
  );

async function useSdk(environment: Variables, connectTimeout = 30_000): Promise<void> {
  for (const [name, value] of Object.entries(environment)) vi.stubEnv(name, value);
  const client = await connect(undefined, { connectTimeout, timeout: 30_000, logger: silentLogger });
  try {
    await client.kv.put('k', 'v');
  } finally {
    await client.close();
  }
}

describe.skipIf(!requirePeer('etcd'))('connection settings from environment variables', () => {
  let folder = '';
  let etcd: RunningProcess | undefined;
  let places: Variables = {};

  function expand(row: string, prefix = 'ETCDCTL'): Variables {
    const pairs = row
      .split(' ')
      .map((pair) => `${prefix}_${pair}`.replaceAll(/<(\w+)>/g, (_, name) => places[name] ?? ''));
    return { HOME: folder, ...Object.fromEntries(pairs.map((pair) => pair.split('='))) };
  }
  const useCtl = (environment: Variables) => runCtl(['--timeout=30s', 'put', 'k', 'v'], { environment });
  const useImport = (environment: Variables) =>
    runCommand(importEtcd, [`--data-dir=${mkdtempSync(join(folder, 'import-'))}`], environment);
  async function expectAllConnect(row: string): Promise<void> {
    const environment = expand(row);
    await etcdctl(environment, 'put k v');
    await useSdk(environment);
    const warning = row.includes('SKIP') ? expect.stringContaining('verification is disabled') : '';
    expect(await useCtl(environment)).toMatchObject({ code: 0, errors: warning });
    expect(await useImport(environment)).toMatchObject({ reason: 'stopped', error: warning });
  }

  beforeAll(async () => {
    folder = mkdtempSync(join(tmpdir(), 'quorate-settings-'));
    const [spec] = await planMembers(1, folder);
    if (spec === undefined) throw new Error('no member was planned');
    const authority = new Authority();
    const { certFile: cert, keyFile: key } = authority.issue('server');
    const tls = `127.0.0.1:${await freePort()}`;
    const socket = join(folder, 'etcd.sock');
    const file = join(folder, 'password');
    writeFileSync(file, 'secret\n');
    places = { plain: spec.endpoint, tls, socket, ca: authority.certFile, cert, key, file };
    const urls = `--listen-client-urls=http://${spec.endpoint},https://${tls},unix://${socket}`;
    etcd = await startMember('etcd', spec, [urls, `--cert-file=${cert}`, `--key-file=${key}`, '--bcrypt-cost=4']);
    await untilServing(etcd, spec.endpoint);
  });
  afterEach(() => void vi.unstubAllEnvs());
  afterAll(async () => {
    await etcd?.stop();
    rmSync(folder, { recursive: true, force: true });
  });

  it.each([
    'ENDPOINTS=<plain> USER= CACERT=',
    'ENDPOINTS=<plain>,http://<plain>,',
    'ENDPOINTS=<plain> PASSWORD=unused',
    'ENDPOINTS=<plain> USER=root:unused',
    'ENDPOINTS=http://<plain> CACERT=<ca>',
    'ENDPOINTS=unix://<socket>',
    'ENDPOINTS=unix:<socket>',
    'ENDPOINTS=<tls> CACERT=<ca>',
    'ENDPOINTS=https://<tls> CACERT=<ca> CERT=<cert> KEY=<key>',
    'ENDPOINTS=https://<tls> CERT=<cert> KEY=<key> INSECURE_SKIP_TLS_VERIFY=true',
    'ENDPOINTS=<tls> INSECURE_TRANSPORT=false INSECURE_SKIP_TLS_VERIFY=1',
  ])('all clients connect with %s', expectAllConnect);

  it('certificates are verified if INSECURE_SKIP_TLS_VERIFY is false', async () => {
    const environment = expand('ENDPOINTS=https://<tls> INSECURE_SKIP_TLS_VERIFY=false');
    await expect(useSdk(environment, 500)).rejects.toMatchObject({ code: 'UNAVAILABLE' });
    expect((await useImport(environment)).error).toContain('certificate');
  });

  describe('with authentication', () => {
    beforeAll(async () => {
      const client = await connect(places['plain'] ?? '', { connectTimeout: 30_000, timeout: 30_000 });
      for (const [user, password] of Object.entries({ root: 'a:b', 'system:node': 'secret' })) {
        await client.admin.users.add(user, password);
        await client.admin.users.grantRole(user, 'root');
      }
      await client.admin.auth.enable();
      await client.close();
    });

    it.each([
      'ENDPOINTS=<plain> USER=root:a:b PASSWORD=',
      'ENDPOINTS=<plain> USER=root PASSWORD=a:b',
      'ENDPOINTS=<plain> USER=system:node PASSWORD=secret',
    ])('all clients log in with %s', expectAllConnect);

    it.each([
      ['QUORATE', 'USER=system:node PASSWORD_FILE=<file>'],
      ['QUORATE', 'USER=root:a:b PASSWORD=unused'],
      ['QUORATE', 'USER=root:a:b PASSWORD_FILE=<file>.absent'],
      ['ETCDCTL', 'USER=root:a:b PASSWORD=unused'],
    ])(
      'the SDK and quoratectl log in if USER contains a colon (variable prefix %s, settings %s)',
      async (prefix, row) => {
        const environment = expand(`ENDPOINTS=<plain> ${row}`, prefix);
        await useSdk(environment);
        expect(await useCtl(environment)).toMatchObject({ code: 0, errors: '' });
      },
    );

    it('a user name that contains a colon cannot log in with a wrong password', async () => {
      const environment = expand('ENDPOINTS=<plain> USER=system:node PASSWORD=wrong');
      await expect(useSdk(environment)).rejects.toMatchObject({ code: 'AUTHENTICATION_FAILED' });
      expect((await useCtl(environment)).code).toBe(6);
      expect((await useImport(environment)).error).toContain('authentication failed');
    });
  });
});
