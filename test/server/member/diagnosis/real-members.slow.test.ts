/** Tests the Diagnosis service on real members, for example its report on unreachable peers and failed elections. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Client, credentials } from '@grpc/grpc-js';
import { LeaseDefinition, LeaseKeepAliveRequest } from '../../../../proto/gen/etcd/lease.ts';
import { DiagnosisDefinition, type LookResponse, MemberRole } from '../../../../proto/gen/quorate/v1/diagnosis.ts';
import { afterEach, expect, it, onTestFinished, vi } from 'vitest';
import { connect as connectSdk } from '../../../../client/index.ts';
import { createConfig } from '../../../../server/config/config.ts';
import type { RunningServer } from '../../../../server/host/running-server.ts';
import { startServer } from '../../../../server/server.ts';
import { runCtl } from '../../../ctl/fake-host.ts';
import { memberFlags } from '../../../harness/member-flags.ts';
import { freePort } from '../../../harness/ports.ts';
import { encodeMessage } from '../../../../server/rpc/framing/codec.ts';
import { callOn, OpenStream } from '../../rpc/call-on.ts';

const { look, events, renewals } = DiagnosisDefinition.methods;
const running: RunningServer[] = [];
const clients: Client[] = [];

afterEach(async () => {
  for (const client of clients.splice(0)) client.close();
  await Promise.all(running.splice(0).map((server) => server.stop()));
});

async function startThree(): Promise<void> {
  const urls: Record<string, string> = {};
  for (const name of ['a', 'b', 'c']) urls[name] = `http://127.0.0.1:${await freePort()}`;
  const start = (name: string): Promise<RunningServer> =>
    startServer(
      createConfig({ ...memberFlags(name, urls), 'data-dir': ':memory:', 'initial-advertise-peer-urls': urls[name] }),
    );
  running.push(...(await Promise.all(Object.keys(urls).map(start))));
}

function connect(server: RunningServer | undefined): Client {
  const client = new Client(server?.clientUrls[0]?.replace('http://', '') ?? '', credentials.createInsecure());
  clients.push(client);
  return client;
}

it('the only survivor of three members reports through the diagnostics RPC why it has no leader', {
  tags: 'expensive',
}, async () => {
  await startThree();
  const client = connect(running[2]);
  const getReport = (): Promise<LookResponse> => callOn(client, DiagnosisDefinition, look, {});
  await expect.poll(async () => (await getReport()).leader).not.toBe(0n);
  await expect.poll(async () => (await getReport()).peers.map(({ name }) => name).sort()).toEqual(['a', 'b']);
  // A leader can be elected before all peers are connected.
  await expect.poll(async () => (await getReport()).peers.every(({ isConnected }) => isConnected)).toBe(true);
  const well = await getReport();
  expect(well).toMatchObject({ name: 'c', engine: 'memory', warnings: [], diskBytes: 0n });

  await Promise.all(running.splice(0, 2).map((server) => server.stop()));
  const stoppedAt = Date.now();
  // Poll, because leadership may have moved briefly while the two members stopped.
  let left = well;
  const isAlone = async (): Promise<boolean> => {
    left = await getReport();
    return left.warnings.length > 0 && left.peers.every(({ problem }) => problem.includes('ECONNREFUSED'));
  };
  await expect.poll(isAlone, { interval: 200 }).toBe(true);
  expect([MemberRole.FOLLOWER, MemberRole.PRE_CANDIDATE]).toContain(left.role);
  expect(left.leader).toBe(0n);
  const [warning = ''] = left.warnings;
  expect(warning).toMatch(/^there has been no leader for [\d]+ m?s: an election needs 2 of 3 votes, and /);
  for (const name of ['a', 'b']) {
    expect(warning).toMatch(new RegExp(`${name} has been silent for \\d+ m?s \\(.*ECONNREFUSED.*\\)`));
  }
  for (const { isConnected, silenceMs, problem } of left.peers) {
    expect({ isConnected, problem }).toEqual({ isConnected: false, problem: expect.stringMatching('ECONNREFUSED') });
    // The silence can exceed the time since `stoppedAt`, because stopping took some time too.
    expect(Number(silenceMs)).toBeGreaterThan(0);
    expect(Number(silenceMs)).toBeLessThan(Date.now() - stoppedAt + 10_000);
  }
  await expect
    .poll(async () => (await callOn(client, DiagnosisDefinition, events, { after: 0n, limit: 0 })).events.map(kindOf))
    .toEqual(expect.arrayContaining(['leader-known', 'leader-lost', 'election-begun', 'election-failed', 'peer-lost']));
});

it('the leader reports the address of the client that renews a lease, whichever API and member the client uses', {
  tags: 'expensive',
}, async () => {
  await startThree();
  const members = running.map(connect);
  const sdk = await Promise.all(
    running.map((server) => connectSdk([...server.clientUrls], { timeout: 30_000, connectTimeout: 30_000 })),
  );
  const held = await Promise.all(sdk.map((client) => client.lease.grant({ ttl: 9_000 })));
  const grants = members.map((client) =>
    callOn(client, LeaseDefinition, LeaseDefinition.methods.leaseGrant, { ID: 0n, TTL: 600n }),
  );
  const plain = await Promise.all(grants);
  const { name } = LeaseDefinition.methods.leaseKeepAlive;
  const streams = members.map((client, place) =>
    OpenStream.bidi(client, `/${LeaseDefinition.fullName}/${name}`, [
      encodeMessage(LeaseKeepAliveRequest, { ID: plain[place]?.ID ?? 0n }),
    ]),
  );
  const leases = [...held.map(({ id }) => BigInt.asIntN(64, BigInt(`0x${id}`))), ...plain.map(({ ID }) => ID)];
  const told = async () => {
    const answers = await Promise.all(
      members.map((client) => callOn(client, DiagnosisDefinition, renewals, { leases })),
    );
    return answers.find(({ isLeader }) => isLeader)?.renewals ?? [];
  };
  await expect.poll(async () => (await told()).map(({ lease }) => lease)).toEqual(leases);
  const callers = (await told()).map(({ caller }) => caller);
  expect(callers).toEqual(leases.map(() => expect.stringMatching(/^127\.0\.0\.1:\d+$/)));
  // Each caller has its own connection.
  expect(new Set(callers).size).toBe(leases.length);
  expect(streams.every(({ told: answers }) => answers === 1)).toBe(true);
  await Promise.all(sdk.map((client) => client.close({ timeout: 1_000 })));
});

it.each([
  { rssMib: 470, limitMib: 512, warns: true },
  { rssMib: 446, limitMib: 512, warns: false },
  { rssMib: 470, limitMib: 0, warns: false },
  { rssMib: 470, limitMib: 2 ** 44, warns: false },
])("doctor compares a member's RSS with its container's limit: %o", async ({ rssMib, limitMib, warns }) => {
  const server = await startServer(
    createConfig({
      'data-dir': ':memory:',
      'listen-client-urls': 'http://127.0.0.1:0',
      'listen-peer-urls': `http://127.0.0.1:${await freePort()}`,
    }),
  );
  running.push(server);
  onTestFinished(() => void vi.restoreAllMocks());
  vi.spyOn(process, 'constrainedMemory').mockReturnValue(limitMib * 2 ** 20);
  vi.spyOn(process.memoryUsage, 'rss').mockReturnValue(rssMib * 2 ** 20);
  const { output } = await runCtl(['doctor', '-o', 'raw'], {
    environment: { QUORATE_ENDPOINTS: server.clientUrls.join() },
  });
  expect(output.includes('warning memory-near-limit')).toBe(warns);
});

const kindOf = ({ kind }: { readonly kind: string }): string => kind;

it("the certificate expiry date in a member's diagnostics takes its peer certificate into account", async () => {
  const peerUrl = `https://127.0.0.1:${await freePort()}`;
  const tls = { 'listen-peer-urls': peerUrl, 'initial-advertise-peer-urls': peerUrl, 'peer-auto-tls': true };
  const dataDir = await mkdtemp(join(tmpdir(), 'quorate-test-'));
  onTestFinished(() => rm(dataDir, { recursive: true, force: true }));
  running.push(
    await startServer(createConfig({ 'data-dir': dataDir, 'listen-client-urls': 'http://127.0.0.1:0', ...tls })),
  );
  const { certificateEndsMs } = await callOn(connect(running[0]), DiagnosisDefinition, look, {});
  expect(Number(certificateEndsMs)).toBeGreaterThan(Date.now());
});
