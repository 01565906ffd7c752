/**
 * Sends an empty request for every method that both serve to a Quorate learner and an etcd learner. Both must serve it,
 * or reject it with the same text. The two known differences are listed in `withKnownDifferences`.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Client, credentials } from '@grpc/grpc-js';
import { ClusterDefinition } from '../../../proto/gen/etcd/cluster.ts';
import { ElectionDefinition } from '../../../proto/gen/etcd/election.ts';
import { KVDefinition, RangeRequest } from '../../../proto/gen/etcd/kv.ts';
import { LeaseDefinition } from '../../../proto/gen/etcd/lease.ts';
import { LockDefinition } from '../../../proto/gen/etcd/lock.ts';
import { MaintenanceDefinition } from '../../../proto/gen/etcd/maintenance.ts';
import { WatchDefinition } from '../../../proto/gen/etcd/watch.ts';
import { describe, expect, it, onTestFinished } from 'vitest';
import { planMembers, requirePeer, startMember, untilServing } from '../../harness/etcd.ts';
import { until } from '../../harness/cluster.ts';
import { OpenStream } from '../../server/rpc/call-on.ts';
import { serveMember } from '../../server/rpc/served-member.ts';
import { etcdctl } from './etcdctl.ts';

const services = [
  KVDefinition,
  WatchDefinition,
  LeaseDefinition,
  LockDefinition,
  ElectionDefinition,
  ClusterDefinition,
  MaintenanceDefinition,
];
const refusal = 'etcdserver: rpc not supported for learner';
const nothing = Buffer.alloc(0);
const aKey = Buffer.from('k');
const serializable = RangeRequest.encode(RangeRequest.fromPartial({ key: aKey, serializable: true })).finish();
const linearizable = RangeRequest.encode(RangeRequest.fromPartial({ key: aKey })).finish();

interface MethodCall {
  readonly path: string;
  readonly kind: { readonly requestStream: boolean; readonly responseStream: boolean };
  readonly request: Buffer;
}

const calls: readonly MethodCall[] = [
  ...services.flatMap(({ fullName, methods }) =>
    Object.values(methods).map((kind) => ({ path: `/${fullName}/${kind.name}`, kind, request: nothing })),
  ),
  ...[serializable, linearizable].map((bytes) => ({
    path: '/etcdserverpb.KV/Range',
    kind: { requestStream: false, responseStream: false },
    request: Buffer.from(bytes),
  })),
];

/** The outcome of each call, in words. */
async function callEveryMethod(endpoint: string): Promise<readonly string[]> {
  const client = new Client(endpoint, credentials.createInsecure());
  const outcomes: string[] = [];
  for (const { path, kind, request } of calls) {
    const { code, text } = await OpenStream.ofKind(kind, client, path, request).ended;
    const outcome = code === 0 ? 'served' : `${code} ${text}`;
    outcomes.push(`${path} ${request.toString('hex')}: ${outcome}`);
  }
  client.close();
  return outcomes;
}

/**
 * Converts an outcome of etcd to the one expected of Quorate. Quorate rejects with code 9 (FAILED_PRECONDITION) instead
 * of 14 (UNAVAILABLE), because a retry at the same learner cannot succeed. It also rejects Snapshot, which etcd serves.
 */
function withKnownDifferences(line: string): string {
  return line.replace(`: 14 ${refusal}`, `: 9 ${refusal}`).replace('/Snapshot : served', `/Snapshot : 9 ${refusal}`);
}

async function startEtcdLearner(root: string): Promise<string> {
  const [first, second] = await planMembers(2, root);
  if (first === undefined || second === undefined) throw new Error('two members are needed');
  const founder = await startMember('etcd', { ...first, initialCluster: `${first.name}=${first.peerUrl}` });
  onTestFinished(async () => {
    await founder.stop();
  });
  await untilServing(founder, first.endpoint);
  const added = await etcdctl(
    [first.endpoint],
    ['member', 'add', second.name, '--learner', `--peer-urls=${second.peerUrl}`],
  );
  expect(added.exitCode, added.stderr).toBe(0);
  const learner = await startMember('etcd', second, ['--initial-cluster-state', 'existing']);
  onTestFinished(async () => {
    await learner.stop();
  });
  const args = ['get', 'k', '--consistency=s'];
  await until('the learner', 30_000, async () => (await etcdctl([second.endpoint], args)).exitCode === 0 || undefined);
  return second.endpoint;
}

describe.skipIf(!requirePeer('etcd', 'etcdctl'))('a learner', () => {
  it('rejects the same RPCs as an etcd learner, with the same error messages', { timeout: 80_000 }, async () => {
    const root = await mkdtemp(join(tmpdir(), 'quorate-learner-'));
    const ours = await serveMember({ voters: 2, isLearner: true });
    onTestFinished(async () => {
      await ours.close();
      await rm(root, { recursive: true, force: true });
    });
    const expected = (await callEveryMethod(await startEtcdLearner(root))).map(withKnownDifferences);
    const actual = await callEveryMethod(`127.0.0.1:${ours.port}`);
    const isServed = (line = ''): boolean => !/: 12 unknown method/.test(line);
    const compared = actual
      .map((line, at) => [expected[at], line] as const)
      .filter((lines) => lines.every((line) => isServed(line)));
    expect(compared.length).toBeGreaterThan(20);
    expect(compared.map(([, line]) => line)).toEqual(compared.map(([line]) => line));
    expect(compared.filter(([line]) => line?.includes(refusal))).toHaveLength(compared.length - 2);
  });
});
