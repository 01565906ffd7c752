/** Tests a cluster of real processes with mutual TLS for members, etcdctl and the SDK. */
import { execFile } from 'node:child_process';
import { copyFileSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { connect } from '../../../client/index.ts';
import { Authority } from '../../harness/certificates.ts';
import { until } from '../../harness/cluster.ts';
import { type MemberSpec, newerEtcdFolder, planMembers, requirePeer, startMember } from '../../harness/etcd.ts';
import type { RunningProcess } from '../../harness/process.ts';
import { secureArgs } from '../../harness/secure-members.ts';

const run = promisify(execFile);
const builtClient = resolve(import.meta.dirname, '../../../dist/client/index.js');

interface Status {
  readonly Endpoint: string;
  readonly Status: { readonly header: { readonly member_id: number }; readonly leader: number };
}

let authority: Authority;
let root: string;
let specs: readonly MemberSpec[];
const running = new Map<string, RunningProcess>();

const inFolder = (file: string): string => join(authority.folder, file);
const urls = (): readonly string[] => specs.map(({ endpoint }) => `https://${endpoint}`);

async function start(spec: MemberSpec): Promise<void> {
  running.set(spec.endpoint, await startMember('quorate', spec, secureArgs(spec, authority)));
}

async function etcdctl(args: readonly string[], folder = '', endpoints = urls()): Promise<string> {
  const own = { cacert: 'ca.pem', cert: 'client.pem', key: 'client.key' };
  const flags = Object.entries(own).map(([flag, file]) => `--${flag}=${inFolder(file)}`);
  const command = join(folder, 'etcdctl');
  const env = { PATH: process.env['PATH'], ETCDCTL_API: '3' };
  const { stdout } = await run(command, [...args, `--endpoints=${endpoints.join()}`, ...flags], { env });
  return stdout;
}

const untilHealthy = (): Promise<string> =>
  until('three healthy members', 60_000, () => etcdctl(['endpoint', 'health']).catch(() => undefined));

describe.skipIf(!requirePeer('quorate', 'etcdctl'))('three members with certificates', () => {
  beforeAll(async () => {
    authority = new Authority();
    for (const name of ['member', 'next', 'client']) authority.issue(name);
    root = mkdtempSync(join(tmpdir(), 'quorate-secure-'));
    specs = await planMembers(3, root);
    await Promise.all(specs.map(start));
    await untilHealthy();
  });
  afterAll(async () => {
    await Promise.all([...running.values()].map((process) => process.stop()));
    rmSync(root, { recursive: true });
  });

  it.for(['', newerEtcdFolder])(
    'serve each tested etcdctl version over TLS (etcdctl directory: %s)',
    async (folder, { skip }) => {
      skip(folder !== '' && !requirePeer('etcd 3.5'), 'there is no newer etcdctl');
      expect(await etcdctl(['put', 'k', 'v'], folder)).toBe('OK\n');
      expect(await etcdctl(['get', 'k', '--print-value-only'], folder)).toBe('v\n');
      expect((await etcdctl(['member', 'list'], folder)).match(/https:/g)).toHaveLength(6);
      expect(await etcdctl(['lease', 'grant', '60'], folder)).toContain('granted with TTL(60s)');
    },
  );

  it('serve the SDK, whose keepalive thread uses the same certificate files', async () => {
    const program = `
      const { connect } = await import(${JSON.stringify(builtClient)});
      const [, endpoints, caFile, certFile, keyFile] = process.argv;
      const client = await connect(endpoints, { tls: { caFile, certFile, keyFile }, leaseRenewer: 'worker' });
      const lease = await client.lease.grant({ ttl: 3_000 });
      await client.kv.put('held', 'v', { lease });
      await new Promise((done) => setTimeout(done, 5_000));
      console.log(lease.state, (await client.kv.get('held'))?.text());
      await client.close();
    `;
    const files = ['ca.pem', 'client.pem', 'client.key'].map(inFolder);
    const { stdout } = await run(process.execPath, ['--input-type=module', '-e', program, urls().join(), ...files]);
    expect(stdout).toBe('held v\n');
  });

  it('survive certificate rotation and a leader crash without a failed client call', async () => {
    const tls = { caFile: inFolder('ca.pem'), certFile: inFolder('client.pem'), keyFile: inFolder('client.key') };
    const client = await connect(urls(), { tls, timeout: 60_000 });
    let isOver = false;
    const writing = (async () => {
      for (let count = 0; !isOver; count += 1) await client.kv.put('count', String(count));
    })();
    for (const name of ['next', 'client', 'next']) {
      for (const end of ['pem', 'key']) copyFileSync(inFolder(`${name}.${end}`), inFolder(`member.${end}`));
      const logs = (): readonly string[] => [...running.values()].map((process) => process.logTail(1_000));
      const before = logs().map((log) => log.split('certificate files read again').length);
      const isRead = (): boolean =>
        logs().every((log, place) => log.split('certificate files read again').length >= (before[place] ?? 0) + 2);
      await expect.poll(isRead, { timeout: 20_000 }).toBe(true);
    }
    const statuses: readonly Status[] = JSON.parse(await etcdctl(['endpoint', 'status', '--write-out=json']));
    const leading = statuses.find(({ Status: { header, leader } }) => header.member_id === leader)?.Endpoint ?? '';
    const spec = specs.find(({ endpoint }) => leading.endsWith(endpoint)) as MemberSpec;
    running.get(spec.endpoint)?.signal('SIGKILL');
    await running.get(spec.endpoint)?.exited;
    await client.kv.put('k', 'without');
    await start(spec);
    await untilHealthy();
    isOver = true;
    await writing;
    expect(await etcdctl(['get', 'k', '--print-value-only'], '', [`https://${spec.endpoint}`])).toBe('without\n');
    await client.close();
  });
});
