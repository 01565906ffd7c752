/** Sets each integer field of each unary request to its extreme values. No call may fail with an internal error. */
import { status } from '@grpc/grpc-js';
import { KVDefinition } from '../../../proto/gen/etcd/kv.ts';
import { ElectionDefinition } from '../../../proto/gen/etcd/election.ts';
import { LeaseDefinition } from '../../../proto/gen/etcd/lease.ts';
import { LockDefinition } from '../../../proto/gen/etcd/lock.ts';
import { MaintenanceDefinition } from '../../../proto/gen/etcd/maintenance.ts';
import { CoordinationDefinition } from '../../../proto/gen/quorate/v1/coordination.ts';
import { DiagnosisDefinition } from '../../../proto/gen/quorate/v1/diagnosis.ts';
import { KeyspaceDefinition } from '../../../proto/gen/quorate/v1/keyspace.ts';
import { afterAll, expect, it } from 'vitest';
import type { UnaryMethod } from '../../../server/rpc/call/unary-calls.ts';
import { callOn } from './call-on.ts';
import { serveMember } from './served-member.ts';

type Fields = Record<string, unknown>;
type Method = UnaryMethod<Fields, unknown> & { readonly requestType: { fromPartial(fields: Fields): Fields } };

const LEASE = 7n;
const NUMBERS = [-(2 ** 31), -1, 1, 2 ** 31 - 1, 2 ** 32 - 1];
const BIGINTS = [-(2n ** 63n), -1n, 1n, 2n ** 31n, 2n ** 32n + 1n, 2n ** 53n + 1n, 2n ** 63n - 1n];

const services = [
  KVDefinition,
  LeaseDefinition,
  LockDefinition,
  ElectionDefinition,
  MaintenanceDefinition,
  CoordinationDefinition,
  DiagnosisDefinition,
  KeyspaceDefinition,
];
const methods = services.flatMap((service) =>
  Object.values(service.methods)
    .filter(({ requestStream, responseStream }) => !requestStream && !responseStream)
    .map((method) => ({ name: method.name, service, method: method as unknown as Method })),
);

const member = await serveMember({}, afterAll);
const client = member.connect();
await member.leases.grant({ id: LEASE, ttl: 600n });

/** Names a key, a lease and an attempt, so that more than the first check is reached. */
function plain({ requestType }: Method): Fields {
  const fields = requestType.fromPartial({});
  return Object.fromEntries(
    Object.entries(fields).map(([name, value]) => {
      if (value instanceof Uint8Array) return [name, Buffer.from('k')];
      if (name === 'names') return [name, [Buffer.from('k')]];
      return [name, name === 'lease' ? LEASE : value === '' ? 'a' : value];
    }),
  );
}

it.each(methods)(
  'the RPC $name does not fail with INTERNAL for extreme integer values',
  async ({ service, method }) => {
    const request = plain(method);
    const requests = Object.entries(request).flatMap(([name, value]) => {
      const values = typeof value === 'bigint' ? BIGINTS : typeof value === 'number' ? NUMBERS : [];
      return values.map((extreme) => ({ ...request, [name]: extreme }));
    });
    const codes = await Promise.all(
      requests
        .filter((fields) => isEncodable(method, fields))
        .map((fields) => callOn(client, service, method, fields, 1_000).then(() => status.OK, statusOf)),
    );
    expect(codes).not.toContain(status.INTERNAL);
    const { range } = KVDefinition.methods;
    const next = { ...range.requestType.fromPartial({}), key: Buffer.from('k') };
    await expect(callOn(client, KVDefinition, range, next)).resolves.toBeDefined();
  },
);

/** A field of 32 bits, or without a sign, cannot hold every one of the numbers. */
function isEncodable({ requestType }: Method, fields: Fields): boolean {
  try {
    requestType.encode(fields);
    return true;
  } catch {
    return false;
  }
}

function statusOf(error: { readonly code?: unknown }): unknown {
  return error.code;
}
