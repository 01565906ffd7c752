/** Tests the outage grace on the wire, and which callers of the client port count as clients. */
import { once } from 'node:events';
import { KVDefinition, RangeRequest } from '../../../../proto/gen/etcd/kv.ts';
import { connect } from 'node:http2';
import { describe, expect, it, onTestFinished } from 'vitest';
import { methodPath } from '../../../../server/rpc/call/registry.ts';
import { serveMember } from '../served-member.ts';

describe.each(['builtin', 'grpc-js'] as const)('the %s server', (grpcServer) => {
  it('counts an idle client by its pings, and no health check', async () => {
    const member = await serveMember({ grpcServer });
    const check = () => member.node.clients.check();
    const session = connect(member.url).on('error', () => undefined);
    onTestFinished(() => session.destroy());
    const call = (path: string) => {
      const headers = { ':method': 'POST', ':path': path, 'content-type': 'application/grpc', te: 'trailers' };
      return once(session.request(headers).end(Buffer.alloc(5)).resume(), 'close');
    };
    await call('/grpc.health.v1.Health/Check');
    await call('/etcdserverpb.Maintenance/Status');
    await member.http('/health');
    expect(check()).toBeUndefined();
    await call('/etcdserverpb.Lease/LeaseLeases');
    for (let round = 0; round < 15; round += 1) {
      await expect.poll(check, { interval: 5 }).toBeGreaterThan(0);
      expect(check()).toBeUndefined();
    }
  });
});

it('counts HTTP and embedded clients', async () => {
  const member = await serveMember();
  const { inProcess } = member.server;
  const twoChecks = () => [member.node.clients.check(), member.node.clients.check()];
  await member.http('/kv/a');
  expect(twoChecks()).toEqual([0, undefined]);
  const request = RangeRequest.encode(RangeRequest.create()).finish();
  await new Promise((done) => inProcess.unary(methodPath(KVDefinition, KVDefinition.methods.range), request, {}, done));
  expect(twoChecks()).toEqual([0, undefined]);
  await new Promise((onEnd) => {
    const stream = inProcess.stream('/etcdserverpb.Watch/Watch', {}, { onMessage: () => undefined, onEnd });
    expect(twoChecks()).not.toContain(undefined);
    stream.cancel();
  });
  expect(twoChecks()).toEqual([undefined, undefined]);
});

it('the JSON gateway returns the outage grace only for a lease that has one', async () => {
  const member = await serveMember();
  const grant = async (body: string) => (await member.http('/v3/lease/grant', { method: 'POST', body })).body;
  expect(await grant('{"TTL":10}')).not.toContain('outage');
  expect(await grant('{"TTL":10,"outage_grace_ms":5000}')).toContain('"outage_grace_ms":5000');
});

it('counts an HTTP client for as long as it waits for a lock', async () => {
  const member = await serveMember();
  const isWaiting = () => [member.node.clients.check(), member.node.clients.check()][1] !== undefined;
  await member.http('/locks/a', { method: 'POST' });
  const stop = new AbortController();
  const waiting = fetch(`${member.url}/locks/a?wait=600`, { method: 'POST', signal: stop.signal }).catch(String);
  await expect.poll(async () => (await member.http('/locks/a')).body).toContain('"waiting":1');
  await expect.poll(isWaiting).toBe(true);
  stop.abort();
  await waiting;
  await expect.poll(isWaiting).toBe(false);
});
