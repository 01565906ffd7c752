/** The Diagnosis service works where other services fail: without a leader, and on a learner. */
import { expect, it } from 'vitest';
import { KVDefinition, PutRequest } from '../../../../proto/gen/etcd/kv.ts';
import { MaintenanceDefinition } from '../../../../proto/gen/etcd/maintenance.ts';
import { DiagnosisDefinition, type LookResponse, MemberRole } from '../../../../proto/gen/quorate/v1/diagnosis.ts';
import { callOn } from '../call-on.ts';
import { refusalOf } from '../test-server.ts';
import { serveMember, type ServedMember, type ServedOptions } from '../served-member.ts';

const { look, events, renewals } = DiagnosisDefinition.methods;

let member: ServedMember;

async function serve(options: ServedOptions): Promise<() => Promise<LookResponse>> {
  member = await serveMember(options);
  const client = member.connect();
  return () => callOn(client, DiagnosisDefinition, look, {});
}

it('the Diagnosis service of a leader reports its role, request counts and lease renewals', async () => {
  const report = await serve({});
  expect(await report()).toMatchObject({
    name: 'm',
    version: '1.2.3',
    engine: 'memory',
    role: MemberRole.LEADER,
    leader: 1n,
    vote: 1n,
    warnings: [],
    header: { memberId: 1n, clusterId: 0xc1n },
  });
  await member.leases.grant({ id: 5n, ttl: 60n });
  await member.leases.keepAlive(5n, { address: '10.0.0.1:1' });
  const client = member.connect();
  await callOn(client, KVDefinition, KVDefinition.methods.put, PutRequest.fromPartial({ key: Buffer.from('/jobs/k') }));
  const { requests, folders } = await report();
  expect(folders).toEqual([{ folder: Buffer.from('/jobs/'), reads: 0n, writes: 1n }]);
  const { ms = 0, ...puts } = requests.find(({ name }) => name === '/etcdserverpb.KV/Put') ?? {};
  expect(puts).toEqual({ name: '/etcdserverpb.KV/Put', ended: 1n, failed: 0n, timed: 1n });
  expect(ms).toBeGreaterThan(0);
  expect(requests.map(({ name }) => name)).not.toContain('/etcdserverpb.KV/Range');
  const response = await callOn(client, DiagnosisDefinition, renewals, { leases: [4n, 5n] });
  expect(response).toMatchObject({ isLeader: true, renewals: [{ lease: 5n, caller: '10.0.0.1:1' }] });
});

it('the Diagnosis service of a member without a leader reports its failed requests and election attempts', {
  tags: 'expensive',
}, async () => {
  const report = await serve({ voters: 3 });
  const client = member.connect();
  const put = PutRequest.fromPartial({ key: Buffer.from('k') });
  // The put must spend its timeout in the member, so the client connects first.
  await callOn(client, DiagnosisDefinition, look, {});
  expect(await refusalOf(callOn(client, KVDefinition, KVDefinition.methods.put, put, 2_000))).toBeDefined();
  await expect.poll(async () => (await report()).slowRequests).toHaveLength(1);
  const { slowRequests, peers, requests } = await report();
  expect(requests).toContainEqual(expect.objectContaining({ name: '/etcdserverpb.KV/Put', ended: 1n, failed: 1n }));
  expect(slowRequests).toMatchObject([
    {
      method: '/etcdserverpb.KV/Put',
      reason: 'waited for a leader',
      caller: expect.stringMatching(/^127\.0\.0\.1:\d+$/),
    },
  ]);
  expect(peers).toMatchObject([2n, 3n].map((id) => ({ id, name: `m${id}`, isConnected: false, silenceMs: 0n })));
  await expect.poll(async () => (await report()).warnings).toHaveLength(1);
  const { warnings } = await callOn(client, MaintenanceDefinition, MaintenanceDefinition.methods.status, {});
  expect(warnings).toEqual([expect.stringMatching(/an election needs 2 of 3 votes, and m2 was not reached/)]);
  const response = await callOn(client, DiagnosisDefinition, events, { after: 0n, limit: 0 });
  expect(response.events.map(({ kind }) => kind)).toContain('election-begun');
  const last = await callOn(client, DiagnosisDefinition, events, { after: 0n, limit: 1 });
  expect(last.events).toHaveLength(1);
  // Elections go on meanwhile: the last event may be a newer one.
  expect(last.events[0]?.number).toBeGreaterThanOrEqual(response.events.at(-1)?.number ?? 0n);
});

it('the Diagnosis service of a learner reports the learner role', async () => {
  const report = await serve({ voters: 3, isLearner: true });
  expect(await report()).toMatchObject({ role: MemberRole.LEARNER, leader: 0n });
});
