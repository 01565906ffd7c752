/** A learner serves only its status and serializable reads, as in etcd. */
import { Metadata } from '@grpc/grpc-js';
import { AuthDefinition } from '../../../proto/gen/etcd/auth.ts';
import { ClusterDefinition } from '../../../proto/gen/etcd/cluster.ts';
import { ElectionDefinition } from '../../../proto/gen/etcd/election.ts';
import { KVDefinition, RangeRequest } from '../../../proto/gen/etcd/kv.ts';
import { LeaseDefinition } from '../../../proto/gen/etcd/lease.ts';
import { LockDefinition } from '../../../proto/gen/etcd/lock.ts';
import { MaintenanceDefinition } from '../../../proto/gen/etcd/maintenance.ts';
import { WatchDefinition } from '../../../proto/gen/etcd/watch.ts';
import { afterAll, describe, expect, it } from 'vitest';
import { callOn, OpenStream } from './call-on.ts';
import { refusalOf } from './test-server.ts';
import { serveMember } from './served-member.ts';

const member = await serveMember({ voters: 3, isLearner: true }, afterAll);
const client = member.connect();

const emptyMessage = Buffer.alloc(0);
const refused = { code: 9, text: 'etcdserver: rpc not supported for learner', quorateCode: 'NOT_ON_LEARNER' };
const services = [
  KVDefinition,
  WatchDefinition,
  LeaseDefinition,
  LockDefinition,
  ElectionDefinition,
  ClusterDefinition,
  MaintenanceDefinition,
  AuthDefinition,
];
const methods = services.flatMap(({ fullName, methods: all }) =>
  Object.values(all).map(({ name, requestStream, responseStream }) => ({
    path: `/${fullName}/${name}`,
    requestStream,
    responseStream,
  })),
);
const { range } = KVDefinition.methods;
const { status } = MaintenanceDefinition.methods;

describe('a learner', () => {
  it.each(methods.filter(({ path }) => !path.endsWith('/Status')))(
    'rejects the RPC $path as not supported on a learner',
    async ({ path, requestStream, responseStream }) => {
      const metadata = new Metadata();
      // The learner has no leader either, but the learner error takes precedence.
      metadata.set('hasleader', 'true');
      const call = OpenStream.ofKind({ requestStream, responseStream }, client, path, emptyMessage, metadata);
      expect(await call.ended).toEqual(refused);
    },
  );

  it('serves Maintenance.Status', async () => {
    expect(await callOn(client, MaintenanceDefinition, status, {})).toMatchObject({ isLearner: true });
  });

  it('serves serializable reads, and rejects linearizable ones', async () => {
    const request = RangeRequest.fromPartial({ key: Buffer.from('k') });
    expect(await refusalOf(callOn(client, KVDefinition, range, request))).toMatchObject(refused);
    const old = await callOn(client, KVDefinition, range, { ...request, serializable: true });
    expect(old.header?.memberId).toBe(1n);
  });

  it('fails a malformed request with INTERNAL, not with the "not supported for learner" error', async () => {
    const call = OpenStream.ofKind({}, client, '/etcdserverpb.KV/Put', Buffer.from([0xff]));
    expect(await call.ended).toMatchObject({ code: 13 });
  });
});
