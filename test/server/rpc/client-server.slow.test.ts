import { connect as connectHttp2 } from 'node:http2';
import { connect, createServer } from 'node:net';
import { once } from 'node:events';
import { createFileRegistry, fromBinary } from '@bufbuild/protobuf';
import { BinaryReader } from '@bufbuild/protobuf/wire';
import { type FileDescriptorProto, FileDescriptorProtoSchema } from '@bufbuild/protobuf/wkt';
import { Client, credentials, Metadata, type ServiceError } from '@grpc/grpc-js';
import { ClusterDefinition } from '../../../proto/gen/etcd/cluster.ts';
import { KVDefinition, PutRequest, RangeRequest } from '../../../proto/gen/etcd/kv.ts';
import {
  AlarmRequest_AlarmAction as AlarmAction,
  AlarmType,
  MaintenanceDefinition,
} from '../../../proto/gen/etcd/maintenance.ts';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { endpointUrl } from '../../../server/lib/endpoint-url.ts';
import { TestClock } from '../../../server/testing/test-clock.ts';
import { servedServices } from '../../../server/rpc/client-services.ts';
import { ListenError } from '../../../server/rpc/listener/bind-all.ts';
import { etcdApiVersion } from '../../../server/member/etcd-version.ts';
import { TestServer, refusalOf } from './test-server.ts';
import { header } from './fake-member.ts';

const { put, range, compact } = KVDefinition.methods;
const { alarm, status, hash, hashKV } = MaintenanceDefinition.methods;
const ALARMS = [
  { member: 7n, type: 'noSpace', isOwn: true },
  { member: 0n, type: 'corrupt', isOwn: false },
] as const;
const putOfK = PutRequest.fromPartial({ key: Buffer.from('k') });
const rangeOfK = RangeRequest.fromPartial({ key: Buffer.from('k') });
const passBytes = (bytes: Buffer): Buffer => bytes;

let fixture: TestServer;
beforeAll(async () => {
  fixture = await TestServer.open();
});
afterAll(() => fixture.close());
beforeEach(() => {
  fixture.member.calls.length = 0;
  fixture.member.isReady = true;
});

/** Separate servers for tests that stop or reconfigure a server. */
const others: TestServer[] = [];
async function openServer(...options: Parameters<typeof TestServer.open>): Promise<TestServer> {
  const other = await TestServer.open(...options);
  others.push(other);
  return other;
}
afterEach(async () => {
  for (const other of others.splice(0)) await other.close();
});

const wireHeader = {
  clusterId: header.clusterId,
  memberId: header.memberId,
  revision: BigInt(header.revision),
  raftTerm: BigInt(header.raftTerm),
};

describe('the Cluster and Maintenance services', () => {
  it('MemberList sorts members by ID, and returns a header without a revision', async () => {
    const named = (id: bigint, name: string) => ({
      id,
      name,
      peerUrls: [`http://${name}:2380`],
      clientUrls: name === '' ? [] : [`http://${name}:2379`],
      isLearner: id === 2n,
    });
    fixture.member.onMembers = [named(2n ** 63n + 1n, 'b'), named(2n, '')];
    const list = await fixture.call(ClusterDefinition, ClusterDefinition.methods.memberList, { linearizable: true });
    expect(list).toEqual({
      header: { ...wireHeader, revision: 0n },
      members: [
        { ID: 2n, name: '', peerURLs: ['http://:2380'], clientURLs: [], isLearner: true },
        { ID: 2n ** 63n + 1n, name: 'b', peerURLs: ['http://b:2380'], clientURLs: ['http://b:2379'], isLearner: false },
      ],
    });
    expect(fixture.member.calls[0]).toMatchObject({ method: 'members', request: true });
  });

  it('Status returns the version, database size, leader and Raft indexes', async () => {
    expect(await fixture.call(MaintenanceDefinition, status, {})).toEqual({
      header: wireHeader,
      version: etcdApiVersion,
      dbSize: 4096n,
      leader: 0xffff_ffff_ffff_ffffn,
      raftIndex: 12n,
      raftTerm: wireHeader.raftTerm,
      raftAppliedIndex: 11n,
      errors: [],
      dbSizeInUse: 1024n,
      isLearner: false,
      storageVersion: '3.6.0',
      dbSizeQuota: 0n,
      downgradeInfo: { enabled: false, targetVersion: '' },
      warnings: [],
    });
    expect(etcdApiVersion).toMatch(/^\d+\.\d+\.\d+$/);
  });

  it('Status lists "no leader" in its errors if the member has no leader', async () => {
    fixture.member.onStatus = { ...fixture.member.onStatus, leader: 0n };
    expect(await fixture.call(MaintenanceDefinition, status, {})).toMatchObject({
      leader: 0n,
      errors: ['etcdserver: no leader'],
    });
  });

  it("Hash and HashKV return the member's hash", async () => {
    expect(await fixture.call(MaintenanceDefinition, hash, {})).toEqual({ header: wireHeader, hash: 0xffff_ffff });
    expect(await fixture.call(MaintenanceDefinition, hashKV, { revision: 7n })).toEqual({
      header: wireHeader,
      hash: 0xffff_ffff,
      compactRevision: -1n,
      hashRevision: 7n,
    });
    expect(fixture.member.calls.at(-1)).toMatchObject({ method: 'hashKv', request: 7 });
  });

  it('HashKV rejects a negative revision', async () => {
    const refused = await refusalOf(fixture.call(MaintenanceDefinition, hashKV, { revision: -1n }));
    expect(refused).toMatchObject({ code: 3, quorateCode: 'INVALID_REVISION' });
    expect(fixture.member.calls).toEqual([]);
  });

  it("Status lists every alarm in etcd's format", async () => {
    fixture.member.onStatus = { ...fixture.member.onStatus, leader: 1n, alarms: ALARMS };
    expect(await fixture.call(MaintenanceDefinition, status, {})).toMatchObject({
      errors: ['memberID:7 alarm:NOSPACE ', 'alarm:CORRUPT '],
    });
  });

  it.each([
    [AlarmType.NONE, [AlarmType.NOSPACE, AlarmType.CORRUPT]],
    [AlarmType.CORRUPT, [AlarmType.CORRUPT]],
  ])('Alarm GET lists the alarms of the requested type, or all alarms for NONE (type %i)', async (type, listed) => {
    fixture.member.onAlarms = ALARMS;
    const request = { action: AlarmAction.GET, memberID: 99n, alarm: type } as const;
    const { header, alarms } = await fixture.call(MaintenanceDefinition, alarm, request);
    expect([header, alarms.map((one) => one.alarm)]).toEqual([wireHeader, listed]);
  });

  it.each([
    ['ACTIVATE', 'raise'],
    ['DEACTIVATE', 'clear'],
  ] as const)('Alarm raises or clears the given alarm and returns it (action %s)', async (action, change) => {
    fixture.member.onAlarms = ALARMS.slice(0, 1);
    const request = { action: AlarmAction[action], memberID: 7n, alarm: AlarmType.NOSPACE } as const;
    expect(await fixture.call(MaintenanceDefinition, alarm, request)).toEqual({
      header: wireHeader,
      alarms: [{ memberID: 7n, alarm: AlarmType.NOSPACE }],
    });
    const result = { change, alarm: { member: 7n, type: 'noSpace', isOwn: false } };
    expect(fixture.member.calls.at(-1)).toMatchObject({ method: 'changeAlarm', request: result });
  });

  it('Alarm DEACTIVATE with type NONE clears nothing', async () => {
    fixture.member.onAlarms = ALARMS;
    const request = { action: AlarmAction.DEACTIVATE, memberID: 7n, alarm: AlarmType.NONE } as const;
    expect(await fixture.call(MaintenanceDefinition, alarm, request)).toEqual({ header: wireHeader, alarms: [] });
    expect(fixture.member.calls.map(({ method }) => method)).not.toContain('changeAlarm');
  });

  it.each([
    [{ action: 9, alarm: 1 }, 'action 9'],
    [{ action: 1, alarm: 9 }, 'alarm 9'],
  ])('Alarm rejects an unknown action or type with UNIMPLEMENTED, and names the value: %j', async (unknown, named) => {
    const request = { memberID: 1n, ...unknown } as never;
    expect(await refusalOf(fixture.call(MaintenanceDefinition, alarm, request))).toMatchObject({
      code: 12,
      text: `quorate: not implemented: /etcdserverpb.Maintenance/Alarm: ${named}`,
      quorateCode: 'UNIMPLEMENTED',
    });
  });
});

describe('an unknown gRPC method', () => {
  it.each(['/etcdserverpb.KV/Nonsense', '/nonsense.Service/Method'])('%s fails with UNIMPLEMENTED', async (path) => {
    expect(await refusalOf(fixture.raw(path, Buffer.alloc(0)))).toMatchObject({ code: 12 });
  });
});

describe('a gRPC request', () => {
  it('fails immediately with hasleader=true if there is no leader', async () => {
    fixture.member.isReady = false;
    const options = { metadata: { hasleader: 'true' } };
    const noLeader = { code: 14, text: 'etcdserver: no leader', quorateCode: 'NO_LEADER' };
    expect(await refusalOf(fixture.call(KVDefinition, range, rangeOfK, options))).toMatchObject(noLeader);
    expect(await refusalOf(fixture.call(MaintenanceDefinition, status, {}, options))).toMatchObject(noLeader);
    expect(fixture.member.calls).toEqual([]);
    await fixture.call(KVDefinition, range, rangeOfK, { metadata: { hasleader: 'false' } });
    fixture.member.isReady = true;
    await fixture.call(KVDefinition, range, rangeOfK, options);
    expect(fixture.member.calls).toHaveLength(2);
  });

  it('passes its deadline to the handler, in monotonic time', async () => {
    const sentAt = performance.now();
    await fixture.call(KVDefinition, put, putOfK, { timeoutMs: 60_000 });
    await fixture.call(KVDefinition, put, putOfK, { timeoutMs: Infinity });
    const [limited, unlimited] = fixture.member.calls;
    const deadline = limited?.options?.deadline ?? 0;
    // The client rounds the timeout to whole milliseconds.
    expect(deadline).toBeGreaterThan(sentAt + 60_000 - 2);
    expect(deadline).toBeLessThan(performance.now() + 60_000 + 2);
    expect(unlimited?.options).not.toHaveProperty('deadline');
  });

  it('aborts its handler when the client cancels', async () => {
    const other = await openServer();
    other.member.hold = Promise.withResolvers<void>().promise;
    const caller = new AbortController();
    const request = { revision: 5n, physical: true };
    const call = refusalOf(other.call(KVDefinition, compact, request, { signal: caller.signal }));
    await expect.poll(() => other.member.calls.length).toBe(1);
    caller.abort();
    expect((await call).code).toBe(1);
    await expect.poll(() => other.member.calls[0]?.options?.signal?.aborted).toBe(true);
  });
});

describe('the gRPC health service', () => {
  const serving = Buffer.from([0x08, 1]);
  const notServing = Buffer.from([0x08, 2]);
  const named = (service: string): Buffer => Buffer.concat([Buffer.from([0x0a, service.length]), Buffer.from(service)]);
  const check = (of: TestServer, service: string): Promise<Buffer> =>
    of.raw('/grpc.health.v1.Health/Check', named(service));

  it.each(['', 'etcdserverpb.KV', 'etcdserverpb.Lease', 'etcdserverpb.Cluster', 'etcdserverpb.Maintenance'])(
    'Check reports whether the member is ready (service name "%s")',
    async (service) => {
      const other = await openServer();
      expect(await check(other, service)).toEqual(serving);
      other.member.setReady(false);
      expect(await check(other, service)).toEqual(notServing);
      other.member.setReady(true);
      expect(await check(other, service)).toEqual(serving);
    },
  );

  it('Check returns NOT_FOUND for an unknown service', async () => {
    expect(await refusalOf(check(fixture, 'etcdserverpb.Nothing'))).toMatchObject({ code: 5 });
  });

  it('Watch streams each readiness change, and NOT_SERVING at shutdown', async () => {
    const other = await openServer();
    const path = '/grpc.health.v1.Health/Watch';
    const watch = other.client.makeServerStreamRequest(path, passBytes, passBytes, named(''), new Metadata());
    const seen: Buffer[] = [];
    watch.on('data', (bytes: Buffer) => seen.push(bytes));
    const ended = new Promise<ServiceError>((resolve) => {
      watch.on('error', resolve);
    });
    await expect.poll(() => seen).toEqual([serving]);
    other.member.setReady(false);
    await expect.poll(() => seen).toEqual([serving, notServing]);
    other.member.setReady(true);
    await expect.poll(() => seen).toEqual([serving, notServing, serving]);
    await other.server.stop(5000);
    await ended;
    expect(seen).toEqual([serving, notServing, serving, notServing]);
  });
});

describe('gRPC server reflection', () => {
  const path = '/grpc.reflection.v1.ServerReflection/ServerReflectionInfo';
  const request = { fileByFilename: 3, fileContainingSymbol: 4, listServices: 7 } as const;
  const responseField = { files: 4, services: 6 } as const;
  const reflect = (of: TestServer, field: number, text: string): Promise<Buffer> =>
    new Promise((resolve, reject) => {
      const stream = of.client.makeBidiStreamRequest(path, passBytes, passBytes, new Metadata());
      stream.on('data', (bytes: Buffer) => {
        resolve(bytes);
        stream.cancel();
      });
      stream.on('error', reject);
      stream.write(Buffer.concat([Buffer.from([(field << 3) | 2, text.length]), Buffer.from(text)]));
    });
  /** All values of a field of bytes, text or messages. */
  const valuesOf = (message: Uint8Array, wanted: number): Uint8Array[] => {
    const reader = new BinaryReader(message);
    const values: Uint8Array[] = [];
    while (reader.pos < reader.len) {
      const [field, type] = reader.tag();
      if (field === wanted) values.push(reader.bytes());
      else reader.skip(type, field);
    }
    return values;
  };

  it('is disabled by default', async () => {
    expect(await refusalOf(reflect(fixture, request.listServices, '*'))).toMatchObject({ code: 12 });
  });

  it('lists every service, with descriptors whose imports all resolve', async () => {
    const other = await openServer({ enableReflection: true });
    const listed = valuesOf(await reflect(other, request.listServices, '*'), responseField.services)
      .flatMap((list) => valuesOf(list, 1))
      .flatMap((service) => valuesOf(service, 1).map((name) => Buffer.from(name).toString()));
    const served = [...servedServices.map(({ fullName }) => fullName), 'grpc.health.v1.Health'];
    expect(listed.toSorted()).toEqual(served.toSorted());

    const files = new Map<string, FileDescriptorProto>();
    const learn = async (field: number, name: string): Promise<FileDescriptorProto | undefined> => {
      const result = valuesOf(await reflect(other, field, name), responseField.files).flatMap((list) =>
        valuesOf(list, 1),
      );
      const [first, ...others] = result.map((bytes) => fromBinary(FileDescriptorProtoSchema, bytes));
      for (const file of [first, ...others]) if (file !== undefined) files.set(file.name, file);
      for (const needed of first?.dependency ?? []) {
        if (!files.has(needed)) await learn(request.fileByFilename, needed);
      }
      return first;
    };
    for (const name of listed) {
      const file = await learn(request.fileContainingSymbol, name);
      if (file === undefined) throw new Error(`nothing is told about ${name}`);
      // Throws when a type is not in the file or in one that it imports.
      const registry = createFileRegistry(file, (needed) => files.get(needed));
      expect(registry.getService(name)?.methods).not.toHaveLength(0);
    }
  });
});

describe('opening the client port', () => {
  it('listens on every URL, and reports the assigned ports', async () => {
    const listen = [0, 0].map((port) => endpointUrl('127.0.0.1', port));
    const other = await openServer({ listen });
    const ports = other.server.addresses.map(({ port }) => port);
    expect(new Set(ports).size).toBe(2);
    for (const port of ports) {
      const client = new Client(`127.0.0.1:${port}`, credentials.createInsecure());
      await new Promise<void>((resolve, reject) => {
        client.waitForReady(Date.now() + 60_000, (error) => (error === undefined ? resolve() : reject(error)));
      });
      client.close();
    }
  });

  it('fails with the address and cause if a port is in use, and closes the other listeners', async () => {
    const blocker = createServer().listen(0, '127.0.0.1');
    await once(blocker, 'listening');
    const taken = portOf(blocker.address());
    const free = await freePort();
    const listen = [free, taken].map((port) => endpointUrl('127.0.0.1', port));
    const error: unknown = await TestServer.open({ listen }).catch((reason: unknown) => reason);
    expect(error).toBeInstanceOf(ListenError);
    expect(error).toMatchObject({
      message: expect.stringContaining(`127.0.0.1 port ${taken}`),
      cause: { code: 'EADDRINUSE' },
    });
    const again = createServer().listen(free, '127.0.0.1');
    await once(again, 'listening');
    again.close();
    blocker.close();
  });
});

describe('graceful shutdown of the client port', () => {
  it('completes in-flight calls and rejects new ones', async () => {
    const other = await openServer();
    const release = Promise.withResolvers<void>();
    other.member.hold = release.promise;
    const inFlight = other.call(KVDefinition, put, putOfK);
    await expect.poll(() => other.member.calls.length).toBe(1);
    const stopped = other.server.stop(10_000);
    expect((await refusalOf(other.call(KVDefinition, put, putOfK))).code).toBe(14);
    release.resolve();
    expect((await inFlight).header).toEqual(wireHeader);
    await stopped;
    expect(other.member.calls).toHaveLength(1);
  });

  it('rejects a request with UNAVAILABLE if its body arrives after the shutdown began', async () => {
    const other = await openServer();
    const release = Promise.withResolvers<void>();
    other.member.hold = release.promise;
    const session = connectHttp2(`http://127.0.0.1:${other.server.addresses[0]?.port}`);
    session.on('error', () => undefined);
    const stream = (): ReturnType<typeof session.request> =>
      session.request({ ':method': 'POST', ':path': '/etcdserverpb.KV/Range', 'content-type': 'application/grpc' });
    const held = stream();
    held.on('error', () => undefined);
    held.end(Buffer.from([0, 0, 0, 0, 3, 0x0a, 0x01, 0x6b]));
    const late = stream();
    late.on('error', () => undefined);
    late.write(Buffer.from([0, 0, 0, 0, 3]));
    await expect.poll(() => other.member.calls.length).toBe(1);
    const stopped = other.server.stop(2000);
    late.end(Buffer.from([0x0a, 0x01, 0x6b]));
    const [headers] = (await once(late, 'response')) as [Record<string, string>];
    expect(headers).toMatchObject({ 'grpc-status': '14', 'quorate-code': 'STOPPED' });
    release.resolve();
    held.close();
    await stopped;
    session.destroy();
  });

  it('aborts the remaining calls after the grace period', async () => {
    const other = await openServer();
    other.member.hold = Promise.withResolvers<void>().promise;
    const cut = refusalOf(other.call(KVDefinition, put, putOfK));
    await expect.poll(() => other.member.calls.length).toBe(1);
    await other.server.stop(50);
    expect((await cut).code).toBe(14);
  });
});

describe('the gRPC server with a misbehaving client', () => {
  it.each([
    ['garbage', 'garbage garbage garbage garbage garbage\r\n\r\n'],
    ['HTTP/1', 'GET / HTTP/1.1\r\nHost: x\r\n\r\n'],
    ['a preface and garbage', 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff'],
  ])('closes a connection that sends %s, and serves other clients', async (_, bytes) => {
    const socket = connect(fixture.server.addresses[0]?.port ?? 0, '127.0.0.1');
    socket.on('error', () => undefined);
    socket.end(Buffer.from(bytes, 'latin1'));
    socket.resume();
    await once(socket, 'close');
    await fixture.call(KVDefinition, put, putOfK);
  });

  it('keeps a connection that sends 200 PINGs and no request', async () => {
    const session = connectHttp2(`http://127.0.0.1:${fixture.server.addresses[0]?.port}`);
    await once(session, 'connect');
    let goaways = 0;
    session.on('goaway', () => {
      goaways += 1;
    });
    for (let n = 0; n < 200; n += 1) {
      await new Promise<void>((resolve, reject) => {
        session.ping((error) => (error === null ? resolve() : reject(error)));
      });
    }
    expect(goaways).toBe(0);
    expect(session.closed).toBe(false);
    session.destroy();
  });

  it('does not execute a request that is aborted mid-message', async () => {
    const session = connectHttp2(`http://127.0.0.1:${fixture.server.addresses[0]?.port}`);
    session.on('error', () => undefined);
    const path = '/etcdserverpb.KV/Put';
    const stream = session.request({ ':method': 'POST', ':path': path, 'content-type': 'application/grpc' });
    stream.on('error', () => undefined);
    stream.write(Buffer.from([0, 0, 0, 1, 0, 0x0a]));
    // Node.js 26.15 emits `close` only for a stream that is being read.
    stream.resume();
    stream.close();
    await once(stream, 'close');
    session.destroy();
    await fixture.call(KVDefinition, put, putOfK);
    expect(fixture.member.calls).toHaveLength(1);
  });
});

it('throttling a connection with 600 concurrent requests does not hang if the injected clock never advances', async () => {
  const busy = await openServer({ clock: new TestClock(), backlog: () => 1_000 });
  const session = connectHttp2(`http://127.0.0.1:${busy.server.addresses[0]?.port}`);
  await once(session, 'connect');
  const headers = { ':method': 'POST', ':path': '/etcdserverpb.KV/Put', 'content-type': 'application/grpc' };
  const responses = Array.from({ length: 600 }, () => once(session.request(headers, { endStream: true }), 'response'));
  expect(await Promise.all(responses)).toHaveLength(600);
  session.destroy();
});

function portOf(address: ReturnType<ReturnType<typeof createServer>['address']>): number {
  if (address === null || typeof address === 'string') throw new Error('a TCP server has a port');
  return address.port;
}

async function freePort(): Promise<number> {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const port = portOf(server.address());
  server.close();
  await once(server, 'close');
  return port;
}
