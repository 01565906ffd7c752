/** Runs applications through the commands of docs/operations/rotation.md, against real members. */
import { execFile } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { expect, it, onTestFinished, vi } from 'vitest';
import { z } from 'zod';
import type * as Sdk from '../../client/index.ts';
import { silentLogger } from '../../client/lib/logger.ts';
import { withCluster } from '../harness/cluster.ts';
import { quickStartArgs, quorateMain, requirePeer } from '../harness/etcd.ts';
import { freePorts } from '../harness/ports.ts';
import { type RunningProcess, startProcess } from '../harness/process.ts';
import { enableAuth, fileWith, ROOT } from './auth-fixture.ts';
import { aborted } from './fixture.ts';

const repository = resolve(import.meta.dirname, '../..');
// The renewer thread needs the built package.
const sdk = createRequire(import.meta.url)(join(repository, 'dist/cjs/client/index.js')) as typeof Sdk;
/** Leaves time for several password hashes on a busy machine. */
const TTL_MS = 30_000;
const WAIT = { timeout: 60_000, interval: 100 };

/** Returns the first shell block of a page that follows the comment `docs: MARK`. */
function block(page: string, mark: string): string {
  const text = readFileSync(join(repository, 'docs/operations', page), 'utf8');
  const [, script] = new RegExp(`<!-- docs: ${mark} -->\\s*\`\`\`sh\\n([^\`]*)`).exec(text) ?? [];
  return script ?? expect.unreachable(`${page} has no block ${mark}`);
}

async function connect(
  endpoints: readonly string[],
  options: Sdk.WithPasswordFile<Sdk.ConnectOptions>,
): Promise<Sdk.Client> {
  const defaults = { namespace: 'app/', timeout: WAIT.timeout, connectTimeout: WAIT.timeout, logger: silentLogger };
  const client = await sdk.connect(endpoints, { ...defaults, ...options });
  onTestFinished(() => client.close({ timeout: 0 }));
  return client;
}

async function startMember(folder: string, firstPort: number, index: number): Promise<RunningProcess> {
  const name = `m${index + 1}`;
  const url = (offset: number): string => `https://127.0.0.1:${firstPort + offset}`;
  const files = Object.entries({ cert: `${name}.pem`, key: `${name}.key`, 'trusted-ca': 'ca.pem' });
  const args = [
    ...quickStartArgs,
    quorateMain,
    `--name=${name}`,
    `--data-dir=${join(folder, name)}`,
    `--listen-client-urls=${url(index)}`,
    `--listen-peer-urls=${url(3 + index)}`,
    `--initial-cluster=m1=${url(3)},m2=${url(4)},m3=${url(5)}`,
    '--peer-cert-allowed-cn=m1,m2,m3',
    ...files.flatMap(([flag, file]) => ['', 'peer-'].map((port) => `--${port}${flag}-file=${join(folder, file)}`)),
  ];
  const member = await startProcess({ command: process.execPath, args, logFile: join(folder, `${name}.log`) });
  onTestFinished(async () => {
    await member.stop();
  });
  return member;
}

/** Starts a lock, an election, a watch and a consumer. Returns a function that checks all four. */
async function startApplication(client: Sdk.Client, name: string): Promise<(step: string) => Promise<void>> {
  const lock = await client.mutex(name).acquire({ ttl: TTL_MS });
  const term = await new Promise<Sdk.Term>((elected, reject) => {
    const lead = (won: Sdk.Term): Promise<void> => {
      elected(won);
      return aborted(won.stopSignal);
    };
    client.election(name).lead(lead, { ttl: TTL_MS }).catch(reject);
  });
  const queue = client.queue(name, { value: z.string() });
  const steps: string[] = [];
  const seen = { jobs: [] as string[], keys: [] as string[], errors: [] as unknown[] };
  const mirror = await client.mirror(`${name}/`, { value: z.number() });
  mirror.onChange(({ key }) => void seen.keys.push(key));
  queue.process(({ value }) => void seen.jobs.push(value), { ttl: TTL_MS }).catch((error) => seen.errors.push(error));
  return async (step) => {
    const startedAt = performance.now();
    const isRenewed = (): boolean => performance.now() + lock.remainingMs > startedAt + TTL_MS;
    await vi.waitUntil(() => lock.signal.aborted || isRenewed(), WAIT);
    expect(lock.signal.reason?.message, `${name} after ${step}`).toBeUndefined();
    steps.push(step);
    await client
      .txn()
      .require(lock)
      .require(term)
      .then(sdk.put(`${name}/${step}`, '1'))
      .commit();
    await queue.add(step);
    await vi.waitFor(() => expect(seen).toEqual({ jobs: steps, keys: steps, errors: [] }), WAIT);
  };
}

it('an application keeps its lock, leadership, watch and consumer while its password and certificates rotate', async () => {
  const folder = dirname(fileWith(''));
  const firstPort = await freePorts(6);
  const endpoints = [0, 1, 2].map((index) => `https://127.0.0.1:${firstPort + index}`);
  const tls = {
    caFile: join(folder, 'ca.pem'),
    certFile: join(folder, 'alice.pem'),
    keyFile: join(folder, 'alice.key'),
  };
  const env = {
    PATH: process.env['PATH'],
    HOME: folder,
    QUORATE_ENDPOINTS: endpoints.join(),
    QUORATE_CACERT: tls.caFile,
    QUORATE_CERT: tls.certFile,
    QUORATE_KEY: tls.keyFile,
    QUORATE_USER: 'root:root',
  };
  const prelude = `quoratectl() { "${process.execPath}" "${repository}/dist/ctl/quoratectl.cjs" --timeout 60s "$@"; }\n`;
  const shell = (script: string): Promise<unknown> =>
    promisify(execFile)('bash', ['-ec', prelude + script], { cwd: folder, env });
  const runStep = (name: string): Promise<unknown> => shell(block('rotation.md', `mentions ${name}`));

  await shell(block('security.md', 'runs'));
  const members = await Promise.all([0, 1, 2].map((index) => startMember(folder, firstPort, index)));
  const root = await connect(endpoints, { ...ROOT, tls });
  // A renewer thread without a token would act as the certificate's user, who has no permissions.
  await root.admin.users.add('alice', null);
  await enableAuth(root);
  const auth = { user: 'shop', passwordFile: join(folder, 'shop.password') };
  writeFileSync(auth.passwordFile, 'shop');
  const open = (leaseRenewer: 'loop' | 'worker'): Promise<Sdk.Client> =>
    connect(endpoints, { tls, auth, leaseRenewer });
  const checks = [
    await startApplication(await open('loop'), 'loop'),
    await startApplication(await open('worker'), 'worker'),
  ];
  const check = (step: string): Promise<unknown> => Promise.all(checks.map((one) => one(step)));

  await runStep('password-file');
  // Setting the old password again forces a login while only the file has the new password.
  await root.admin.users.changePassword('shop', 'shop');
  await check('password-file');
  await runStep('password-cluster');
  await check('password-cluster');
  await expect(connect(endpoints, { tls, auth: { user: 'shop', password: 'shop' } })).rejects.toThrow(
    'AUTHENTICATION_FAILED',
  );

  const reloads = (): number[] =>
    members.map(({ logFile }) => readFileSync(logFile, 'utf8').split('certificate files read again').length);
  for (const step of ['add-ca', 'certificates', 'remove-ca']) {
    const before = reloads();
    await runStep(step);
    // The client port and the peer port each log a line.
    await vi.waitUntil(() => reloads().every((count, index) => count >= (before[index] ?? 0) + 2), WAIT);
  }
  await check('certificates');

  // Only new connections show that the clients and the peers use the new files.
  for (const [index, member] of members.entries()) {
    await member.stop();
    await startMember(folder, firstPort, index);
    await vi.waitFor(() => shell('quoratectl health'), WAIT);
  }
  await check('new-connections');
});

it.skipIf(!requirePeer('etcd 3.4'))('calls and watches on etcd wait until the password file has the new password', () =>
  withCluster({ program: 'etcd 3.4', size: 1 }, async ({ members }) => {
    const endpoints = members.map(({ spec }) => spec.endpoint);
    const root = await connect(endpoints, ROOT);
    await enableAuth(root);
    const passwordFile = fileWith('shop');
    const warnings: string[] = [];
    const logger = { ...silentLogger, warn: (text: string) => warnings.push(text) };
    const app = await connect(endpoints, { auth: { user: 'shop', passwordFile }, logger });
    await root.admin.users.changePassword('shop', 'second');
    const mirror = app.mirror('k', { value: z.number() });
    // These calls exceed the retry budget.
    const puts = Array.from({ length: 100 }, (_, index) => app.kv.put(`k${index}`, '1'));
    await vi.waitFor(() => expect(warnings.join()).toContain('cannot log in'), WAIT);
    writeFileSync(passwordFile, 'second');
    await Promise.all(puts);
    await vi.waitFor(async () => expect((await mirror).size).toBe(100), WAIT);
  }),
);
