/** The Lease service over gRPC: the conversion of requests and responses, and the behavior of keepalive streams. */
import { type ClientDuplexStream, Metadata, type ServiceError } from '@grpc/grpc-js';
import { LeaseDefinition, LeaseKeepAliveRequest, LeaseKeepAliveResponse } from '../../../../proto/gen/etcd/lease.ts';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { QuorateError } from '../../../../server/lib/quorate-error.ts';
import { decodeMessage, encodeMessage } from '../../../../server/rpc/framing/codec.ts';
import { renewalsPerStreamMax } from '../../../../server/rpc/lease/keep-alive-stream.ts';
import { TestServer, refusalOf } from '../test-server.ts';
import { FakeLeases } from '../fake-leases.ts';
import { header } from '../fake-member.ts';

let fixture: TestServer;
beforeAll(async () => {
  fixture = await TestServer.open();
});
afterAll(() => fixture.close());
beforeEach(() => {
  fixture.leases.calls.length = 0;
  fixture.leases.failure = undefined;
  fixture.leases.onKeepAlive = new FakeLeases().onKeepAlive;
  if (!fixture.member.isReady) fixture.member.setReady(true);
});

const wireHeader = { ...header, revision: BigInt(header.revision), raftTerm: BigInt(header.raftTerm) };
const { leaseGrant, leaseRevoke, leaseTimeToLive, leaseLeases } = LeaseDefinition.methods;
const INT64_MIN = -(2n ** 63n);
const INT64_MAX = 2n ** 63n - 1n;
const PATH = `/${LeaseDefinition.fullName}/LeaseKeepAlive`;

describe('unary Lease RPCs', () => {
  it.each([
    [
      { ID: 0n, TTL: 5n },
      { ID: 77n, TTL: 5n },
    ],
    [
      { ID: INT64_MIN, TTL: INT64_MIN },
      { ID: INT64_MIN, TTL: INT64_MIN },
    ],
    [
      { ID: INT64_MAX, TTL: INT64_MAX },
      { ID: INT64_MAX, TTL: INT64_MAX },
    ],
  ])('LeaseGrant preserves the full 64-bit range of the ID and TTL: %o', async (request, response) => {
    expect(await fixture.call(LeaseDefinition, leaseGrant, request)).toEqual({
      header: wireHeader,
      ...response,
      error: '',
    });
    expect(fixture.leases.calls).toEqual([['grant', { id: request.ID, ttl: request.TTL }]]);
  });

  it('LeaseRevoke, LeaseTimeToLive and LeaseLeases reach the lease store and return its results as protobuf', async () => {
    expect(await fixture.call(LeaseDefinition, leaseRevoke, { ID: -3n })).toEqual({ header: wireHeader });
    expect(await fixture.call(LeaseDefinition, leaseTimeToLive, { ID: 4n, keys: true })).toEqual({
      header: wireHeader,
      ID: 4n,
      TTL: 5n,
      grantedTTL: 60n,
      keys: [Buffer.from([0xff]), Buffer.from('a')],
    });
    fixture.leases.onLeases = [3n, INT64_MIN];
    expect(await fixture.call(LeaseDefinition, leaseLeases, {})).toEqual({
      header: wireHeader,
      leases: [{ ID: 3n }, { ID: INT64_MIN }],
    });
    expect(fixture.leases.calls).toEqual([
      ['revoke', -3n],
      ['timeToLive', { id: 4n, keys: true }],
      ['leases', undefined],
    ]);
  });

  it.each([
    ['LEASE_EXISTS', 9, 'etcdserver: lease already exists'],
    ['LEASE_TTL_TOO_LARGE', 11, 'etcdserver: too large lease TTL'],
  ] as const)("LeaseGrant reports the error %s with gRPC status %i and etcd's message", async (code, status, text) => {
    fixture.leases.failure = new QuorateError(code);
    const refused = await refusalOf(fixture.call(LeaseDefinition, leaseGrant, { ID: 1n, TTL: 1n }));
    expect(refused).toMatchObject({ code: status, text, quorateCode: code });
  });

  it('fail with UNAVAILABLE if the request sets hasleader=true and there is no leader', async () => {
    fixture.member.setReady(false);
    const options = { metadata: { hasleader: 'true' } };
    expect(await refusalOf(fixture.call(LeaseDefinition, leaseRevoke, { ID: 1n }, options))).toMatchObject({
      code: 14,
    });
  });
});

/** The client's side of one stream. */
class KeepAliveClient {
  readonly call: ClientDuplexStream<Buffer, Buffer>;
  readonly responses: [id: bigint, ttl: bigint][] = [];
  /** The status with which it ended. */
  readonly ended: Promise<Pick<ServiceError, 'code' | 'details'>>;

  constructor(metadata: Readonly<Record<string, string>> = {}) {
    const sent = new Metadata();
    for (const [key, value] of Object.entries(metadata)) sent.set(key, value);
    const pass = (bytes: Buffer): Buffer => bytes;
    this.call = fixture.client.makeBidiStreamRequest(PATH, pass, pass, sent);
    this.call.on('data', (bytes: Buffer) => {
      const { header: got, ID, TTL } = decodeMessage(LeaseKeepAliveResponse, bytes);
      expect(got).toEqual(wireHeader);
      this.responses.push([ID, TTL]);
    });
    this.call.on('error', () => undefined);
    this.ended = new Promise((resolve) => {
      this.call.on('status', ({ code, details }) => resolve({ code, details }));
    });
  }

  renew(id: bigint): void {
    this.call.write(encodeMessage(LeaseKeepAliveRequest, { ID: id }));
  }
}

describe('a LeaseKeepAlive stream', () => {
  it('responds in request order, and ends with OK after a half-close', async () => {
    const held = Promise.withResolvers<bigint>();
    fixture.leases.onKeepAlive = (id) => (id === 1n ? held.promise : Promise.resolve(id * 10n));
    const renewals = new KeepAliveClient();
    for (const id of [1n, -2n, 0n, INT64_MAX / 10n]) renewals.renew(id);
    renewals.call.end();
    await expect.poll(() => fixture.leases.calls.length).toBe(4);
    expect(renewals.responses).toEqual([]);
    held.resolve(5n);
    expect(await renewals.ended).toMatchObject({ code: 0 });
    expect(renewals.responses).toEqual([
      [1n, 5n],
      [-2n, -20n],
      [0n, 0n],
      [INT64_MAX / 10n, (INT64_MAX / 10n) * 10n],
    ]);
  });

  it('ends with the error of the first failed renewal, after the responses to earlier renewals', async () => {
    fixture.leases.onKeepAlive = async (id) => {
      if (id === 2n) throw new QuorateError('NO_LEADER');
      return 9n;
    };
    const renewals = new KeepAliveClient();
    for (const id of [1n, 2n, 3n]) renewals.renew(id);
    expect(await renewals.ended).toEqual({ code: 14, details: 'etcdserver: no leader' });
    expect(renewals.responses).toEqual([[1n, 9n]]);
  });

  it('ends with INTERNAL on a malformed message', async () => {
    const renewals = new KeepAliveClient();
    renewals.call.write(Buffer.from([0xff]));
    expect(await renewals.ended).toMatchObject({ code: 13 });
  });

  it(`stops reading at ${renewalsPerStreamMax} pending renewals`, { tags: 'expensive' }, async () => {
    const held = Promise.withResolvers<bigint>();
    fixture.leases.onKeepAlive = () => held.promise;
    const renewals = new KeepAliveClient();
    const count = renewalsPerStreamMax * 5;
    for (let id = 0; id < count; id += 1) renewals.renew(BigInt(id));
    renewals.call.end();
    // Round trips on the same connection give the server time to read as much of the stream as it will.
    await expect.poll(() => fixture.leases.calls.length).toBeGreaterThanOrEqual(renewalsPerStreamMax);
    for (let round = 0; round < 5; round += 1) await fixture.call(LeaseDefinition, leaseRevoke, { ID: 1n });
    const calls = fixture.leases.calls.filter(([method]) => method === 'keepAlive').length;
    // One message may be on its way out of the parser when reading stops.
    expect(calls).toBeLessThanOrEqual(renewalsPerStreamMax + 1);
    held.resolve(1n);
    expect(await renewals.ended).toMatchObject({ code: 0 });
    expect(renewals.responses.map(([id]) => id)).toEqual(Array.from({ length: count }, (_, id) => BigInt(id)));
  });

  it('with hasleader=true fails with "no leader" once the leader has been lost for a grace period', {
    tags: 'expensive',
  }, async () => {
    const noLeader = { code: 14, details: 'etcdserver: no leader' };
    const renewals = new KeepAliveClient({ hasleader: 'true' });
    const other = new KeepAliveClient();
    renewals.renew(1n);
    other.renew(2n);
    await expect.poll(() => renewals.responses.length + other.responses.length).toBe(2);
    const from = performance.now();
    fixture.member.setReady(false);
    expect(await new KeepAliveClient({ hasleader: 'true' }).ended).toEqual(noLeader);
    expect(await renewals.ended).toEqual(noLeader);
    expect(performance.now() - from).toBeGreaterThan(290);
    other.call.end();
    expect(await other.ended).toMatchObject({ code: 0 });
  });

  it('with hasleader=true survives a brief leader loss', async () => {
    const renewals = new KeepAliveClient({ hasleader: 'true' });
    renewals.renew(1n);
    await expect.poll(() => renewals.responses.length).toBe(1);
    fixture.member.setReady(false);
    fixture.member.setReady(true);
    renewals.renew(2n);
    renewals.call.end();
    expect(await renewals.ended).toMatchObject({ code: 0 });
    expect(renewals.responses).toHaveLength(2);
  });

  it('can be canceled while a renewal is pending', async () => {
    const held = Promise.withResolvers<bigint>();
    fixture.leases.onKeepAlive = () => held.promise;
    const renewals = new KeepAliveClient();
    renewals.renew(1n);
    await expect.poll(() => fixture.leases.calls.length).toBe(1);
    renewals.call.cancel();
    expect(await renewals.ended).toMatchObject({ code: 1 });
    held.resolve(1n);
    const other = await TestServer.open();
    await other.close();
  });
});
