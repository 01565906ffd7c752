/** Tests the resolver with grpc-js, gRPC servers on loopback, and an in-memory member. */
import * as grpc from '@grpc/grpc-js';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { type Client, connect, type Registration, registerResolver } from '../../../../client/index.ts';
import { type RunningServer, startServer } from '../../../../server/index.ts';
import { NameClient, startNameServer } from './name-service.ts';

const retryPolicy = {
  maxAttempts: 2,
  initialBackoff: '0.01s',
  maxBackoff: '0.01s',
  backoffMultiplier: 1,
  retryableStatusCodes: ['UNAVAILABLE'],
};
const RETRIES = { methodConfig: [{ name: [{ service: 'test.Name' }], retryPolicy, timeout: '60s' }] };

describe('the gRPC resolver', () => {
  let member: RunningServer;
  let client: Client;

  beforeAll(async () => {
    member = await startServer({ dataDir: ':memory:' });
  });
  afterAll(() => member.stop());
  beforeEach(async () => {
    client = await connect(member, { timeout: 60_000 });
    registerResolver(grpc, client);
  });
  afterEach(() => client.close());

  async function register(id: string): Promise<Registration> {
    const { server, address } = await startNameServer(id);
    onTestFinished(() => server.forceShutdown());
    return client.registry('names').register({ id, address });
  }

  function dial(options?: grpc.ChannelOptions): NameClient {
    const channel = new NameClient('quorate:///names', options);
    onTestFinished(() => channel.close());
    return channel;
  }

  /** Makes six calls, and returns the sorted names of the instances that handled them. */
  async function sixCalls(channel: NameClient): Promise<string> {
    const names = await Promise.all(Array.from({ length: 6 }, () => channel.getName()));
    return names.sort().join('');
  }

  it('sends calls round robin, to an instance that joins, and not to one that drains or leaves', async () => {
    const [a, b] = await Promise.all([register('a'), register('b')]);
    const channel = dial();
    await expect.poll(() => sixCalls(channel)).toBe('aaabbb');
    await register('c');
    await expect.poll(() => sixCalls(channel)).toBe('aabbcc');
    await a.drain();
    await expect.poll(() => sixCalls(channel)).toBe('bbbccc');
    await b.close();
    await expect.poll(() => sixCalls(channel)).toBe('cccccc');
  });

  it('fails calls while there is no instance, and completes a `waitForReady` call when one registers', async () => {
    const channel = dial();
    await expect(channel.getName()).rejects.toThrow(/UNAVAILABLE.*no ready instance/);
    const waiting = channel.getName({ waitForReady: true });
    await register('a');
    expect(await waiting).toBe('a');
  });

  it('fails the calls of a new channel after the Quorate client is closed', async () => {
    await client.close();
    await expect(dial().getName()).rejects.toMatchObject({
      code: grpc.status.UNAVAILABLE,
      details: expect.stringContaining('closed'),
    });
  });

  it.each([
    ['a retry policy', RETRIES, /aaabbb/],
    ['an empty list of policies', { loadBalancingConfig: [] }, /aaabbb/],
    ['loadBalancingPolicy', { loadBalancingPolicy: 'ROUND_ROBIN' }, /aaabbb/],
    ['pick_first', { loadBalancingConfig: [{ pick_first: {} }] }, /a{6}|b{6}/],
  ])('balances calls over ready instances only, if the service config has %s', async (_, config, spread) => {
    const [a, b] = await Promise.all([register('a'), register('b')]);
    const channel = dial({ 'grpc.service_config': JSON.stringify(config) });
    await expect.poll(() => sixCalls(channel)).toMatch(spread);
    await a.drain();
    await expect.poll(() => sixCalls(channel)).toBe('bbbbbb');
    await b.drain();
    await expect.poll(() => channel.getName().catch(String)).toMatch(/UNAVAILABLE.*no ready instance/);
    await register('c');
    await expect.poll(() => sixCalls(channel)).toBe('cccccc');
  });

  it("applies the channel's retry policy", async () => {
    const { server, address } = await startNameServer('a');
    onTestFinished(() => server.forceShutdown());
    let attempts = 0;
    const failOnce: grpc.handleUnaryCall<string, string> = (_, respond) =>
      respond((attempts += 1) === 1 ? { code: grpc.status.UNAVAILABLE } : null, `attempt ${attempts}`);
    server.unregister('/test.Name/Get');
    server.register('/test.Name/Get', failOnce, (text: string) => Buffer.from(text), String, 'unary');
    await client.registry('names').register({ address });
    expect(await dial({ 'grpc.service_config': JSON.stringify(RETRIES) }).getName()).toBe('attempt 2');
  });

  it("applies the channel's method timeout", async () => {
    const config = { methodConfig: [{ name: [{ service: '' }], timeout: '0.05s' }] };
    const call = dial({ 'grpc.service_config': JSON.stringify(config) }).getName({ waitForReady: true }, Infinity);
    await expect(call).rejects.toMatchObject({ code: grpc.status.DEADLINE_EXCEEDED });
  });

  it("uses the channel's own service config instead of round robin", async () => {
    await Promise.all([register('a'), register('b')]);
    const channel = dial({ 'grpc.service_config': JSON.stringify({ loadBalancingConfig: [{ pick_first: {} }] }) });
    const names = new Set<string>();
    for (let call = 0; call < 20; call += 1) names.add(await channel.getName());
    expect(names.size).toBe(1);
  });
});
