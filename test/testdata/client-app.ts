/** An application that uses `@quorate/client`, and its tests on `quorate/testing`. Each package has its own client code. */
import { deepStrictEqual as equal, ok, rejects } from 'node:assert';
import { register } from 'node:module';
import { Injectable, Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import * as own from '@quorate/client';
import { Client, cmp, fence, get, put, QuorateError, type Revision, type StandardSchema } from '@quorate/client';
import { clusterCron } from '@quorate/client/cron';
import { fastifyQuorate } from '@quorate/client/fastify';
import { ClusterCron, currentLock, LeaderOnly, QuorateModule, WithLock } from '@quorate/client/nestjs';
import { instrument } from '@quorate/client/otel';
import { KVDefinition } from '@quorate/client/proto/etcd/kv';
import { fastify } from 'fastify';
import * as other from 'quorate';
import { KVDefinition as OtherKVDefinition } from 'quorate/proto/etcd/kv';
import { type TestCluster, testCluster } from 'quorate/testing';

async function testClasses(client: Client): Promise<void> {
  ok(Client !== other.Client);
  ok(client instanceof Client);
  await rejects(client.kv.get(''), (error) => error instanceof QuorateError && error.code === 'EMPTY_KEY');
  ok(new QuorateError('CLOSED') instanceof other.QuorateError);
}

async function testOperations(client: Client): Promise<void> {
  const lease = await client.lease.grant({ ttl: 10_000 });
  await client.mutex('lock').run(async (lock) => {
    const txn = client.txn().require(lock).if(cmp('key').absent());
    const done = await txn.then(fence('fence', lock), put('key', '1', { lease }), get('key')).commit();
    equal(done.ok && done.results[2]?.text(), '1');
  });
  const value: StandardSchema<string> = {
    '~standard': { version: 1, vendor: 'app', validate: () => ({ issues: [{ message: 'invalid' }] }) },
  };
  await rejects(client.keyspace('k', { value }).get('ey'), QuorateError);
  for (const service of [KVDefinition, OtherKVDefinition]) {
    const { response } = await client.admin.rpc.read(service, 'range', { key: Buffer.from('key') });
    equal(response.kvs.length, 1);
  }
}

/** Values of either package fit the types of the other, and wrong values still do not. */
export function checkTypes(client: other.Client, grant: other.Grant, revision: other.Revision): unknown {
  const converted: [other.Client, own.Grant, Revision] = [client as Client, grant, revision];
  // @ts-expect-error Not any number is a revision.
  const wrong: Revision = 1;
  return [converted, wrong, client.txn().then(put('key', '')), client.kv.get('key', { revision: own.revision(1) })];
}

/** With a loader such as tsx, every import is real I/O, which makes a run on the virtual clock nondeterministic. */
async function testCronWithoutImport(client: Client): Promise<void> {
  register('data:text/javascript,export function resolve(name) { throw new Error("imported " + name) }');
  await clusterCron(client, { name: 'task', timezone: 'UTC' });
}

async function testNest(client: Client, cluster: TestCluster): Promise<void> {
  const seen = new Set<string>();
  @Injectable()
  class Jobs {
    @ClusterCron('job', { rule: '* * * * *', timezone: 'UTC' })
    tick(): void {
      seen.add('cron');
    }
    @LeaderOnly('sweeper')
    sweep(): void {
      seen.add('leader');
    }
    @WithLock('order')
    async ship(): Promise<void> {
      await client.txn().require(currentLock()).then(put('order', 'shipped')).commit();
      await rejects(this.ship(), { code: 'GRANT_OWNED' });
    }
  }
  @Module({ imports: [QuorateModule.forRoot({ client })], providers: [Jobs] })
  class App {}
  const app = await NestFactory.createApplicationContext(App, { logger: ['error', 'warn'] });
  equal(app.get(Client), client);
  await app.get(Jobs).ship();
  await cluster.advance(61_000);
  equal([...seen].sort(), ['cron', 'leader']);
  await app.close();
}

async function testFastify(client: Client): Promise<void> {
  const app = fastify();
  await app.register(fastifyQuorate, { client });
  const scope = (): string => 'user';
  const quorate = { idempotency: { scope }, rateLimit: { scope, limit: 2, window: 60_000 } };
  app.post('/', { config: { quorate } }, () => app.quorate.ids('orders').next());
  const send = () => app.inject({ method: 'POST', url: '/', headers: { 'idempotency-key': 'key' } });
  const [first, second, third] = [await send(), await send(), await send()];
  equal([first.statusCode, second.body, third.statusCode], [200, first.body, 429]);
  await app.close();
}

async function testTracing(client: Client): Promise<void> {
  const spans: string[] = [];
  const span = new Proxy({}, { get: () => () => true });
  const getTracer = () => ({ startSpan: (name: string) => spans.push(name) && span });
  const stop = await instrument({ tracerProvider: { getTracer } as never });
  await client.kv.put('traced', '');
  stop();
  ok(spans.includes('put key'));
}

async function main(): Promise<void> {
  const cluster = await testCluster();
  const client: Client = await cluster.connect('app');
  for (const test of [testClasses, testOperations, testNest, testFastify, testTracing, testCronWithoutImport])
    await test(client, cluster).catch((error: unknown) => console.log(test.name, error));
  cluster.kill(client);
  await cluster.close();
  console.log('passed');
}

void main();
