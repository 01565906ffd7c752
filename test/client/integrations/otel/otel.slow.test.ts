/** Tests the spans and metrics of `quorate/otel` with the OpenTelemetry SDK. */
import { context, metrics as globalMetrics, trace } from '@opentelemetry/api';
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks';
import {
  AggregationTemporality,
  InMemoryMetricExporter,
  MeterProvider,
  PeriodicExportingMetricReader,
} from '@opentelemetry/sdk-metrics';
import { TracerProvider, InMemorySpanExporter, type ReadableSpan, SimpleSpanProcessor } from '@opentelemetry/sdk-trace';
import { afterAll, afterEach, beforeAll, beforeEach, expect, it } from 'vitest';
import { z } from 'zod';
import { type Client, connect, put, workSet } from '../../../../client/index.ts';
import { dropChannel } from '../../../../client/api/tracing.ts';
import { DroppedCalls } from '../../../../client/calls/dropped-calls.ts';
import { loadApi } from '../../../../client/integrations/otel/api.ts';
import { serverAttributes } from '../../../../client/integrations/otel/conventions.ts';
import { instrument } from '../../../../client/integrations/otel/index.ts';
import { type RunningServer, startServer } from '../../../../server/index.ts';
import { type LogFields, silentLogger } from '../../../../server/lib/logger.ts';
import { nextResponse } from '../../next-response.ts';

const spans = new InMemorySpanExporter();
const tracerProvider = new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter: spans })] });
const metrics = new InMemoryMetricExporter(AggregationTemporality.CUMULATIVE);
const reader = new PeriodicExportingMetricReader({ exporter: metrics, exportIntervalMillis: 3_600_000 });
const meterProvider = new MeterProvider({ readers: [reader] });

let server: RunningServer;
let client: Client;
let other: Client;
let stop: () => void;

beforeAll(async () => {
  context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable());
  server = await startServer({ dataDir: ':memory:' });
});
// A client revokes its idle leases in the background. With shared clients, those spans would appear in later tests.
beforeEach(async () => {
  client = await connect(server, { timeout: 15_000 });
  other = await connect(server, { timeout: 15_000 });
  stop = await instrument({ tracerProvider, meterProvider });
});
afterEach(async () => {
  stop();
  await Promise.all([client.close(), other.close()]);
  spans.reset();
});
afterAll(async () => {
  context.disable();
  await server.stop();
  await Promise.all([tracerProvider.shutdown(), meterProvider.shutdown()]);
});

/** Runs `work` inside an application span. */
async function inSpan(name: string, work: () => Promise<unknown>): Promise<void> {
  const span = tracerProvider.getTracer('test').startSpan(name);
  await context.with(trace.setSpan(context.active(), span), work);
  span.end();
}

const named = (name: string): readonly ReadableSpan[] => spans.getFinishedSpans().filter((span) => span.name === name);

it('OpenTelemetry instrumentation creates one span per request as a child of the active span, without keys or values', async () => {
  await inSpan('the program', async () => {
    await client.kv.put('secret', 'hidden');
    await client.txn().then(put('secret', '1'), put('secret2', '2')).commit();
    await expect(client.kv.get('secret', { consistency: { revision: 1e9 as never } })).rejects.toThrow('FUTURE');
  });
  const [program] = named('the program');
  const found = spans.getFinishedSpans().slice(0, -1);
  expect(found.map(({ name }) => name)).toEqual(['put key', 'txn keys', 'get key']);
  for (const { parentSpanContext } of found) expect(parentSpanContext?.spanId).toBe(program?.spanContext().spanId);
  const common = { 'db.system.name': 'quorate', 'server.address': 'in-process', 'server.port': 1 };
  expect(found.map(({ attributes }) => attributes)).toEqual([
    { ...common, 'db.operation.name': 'put', 'quorate.revision': expect.any(Number) },
    { ...common, 'db.operation.name': 'txn', 'db.operation.batch.size': 2, 'quorate.revision': expect.any(Number) },
    {
      ...common,
      'db.operation.name': 'get',
      'error.type': 'FUTURE_REVISION',
      'db.response.status_code': 'FUTURE_REVISION',
    },
  ]);
  const received = found.map(({ attributes, status, events }) => ({ attributes, status, events }));
  expect(JSON.stringify(received)).not.toMatch(/secret|hidden/);
});

it('OpenTelemetry instrumentation links the span of a lock waiter to the span of the holder', async () => {
  const [first, second] = [client.mutex('contended'), other.mutex('contended')];
  const holder = await first.acquire();
  const isQueued = nextResponse('grantAcquire');
  const waiter = second.acquire();
  await isQueued;
  await holder.release();
  await (await waiter).release();
  expect(await first.tryAcquire().then((grant) => grant?.release())).toBe(true);
  const acquired = named('acquire mutex');
  const [held, waited] = acquired;
  expect(acquired.map(({ links }) => links.length)).toEqual([0, 1, 0]);
  expect(waited?.links[0]?.context).toMatchObject({
    traceId: held?.spanContext().traceId,
    spanId: held?.spanContext().spanId,
  });
  expect(waited?.attributes).toMatchObject({ 'quorate.lock.kind': 'mutex', 'quorate.lock.granted': true });
  // The underlying requests get no spans of their own.
  const names = new Set(spans.getFinishedSpans().map(({ name }) => name));
  expect(names).toEqual(new Set(['acquire mutex', 'release lock', 'grant lease']));
});

it('OpenTelemetry instrumentation records request durations and lock wait times as separate metrics', async () => {
  await client.kv.put('k', 'v');
  await client.mutex('measured').run(() => undefined);
  await reader.forceFlush();
  const all =
    metrics
      .getMetrics()
      .at(-1)
      ?.scopeMetrics.flatMap((scope) => scope.metrics) ?? [];
  const points = Object.fromEntries(
    all.map(({ descriptor, dataPoints }) => [descriptor.name, dataPoints.map(({ attributes }) => attributes)]),
  );
  expect(points['db.client.operation.duration']).toContainEqual({
    'db.system.name': 'quorate',
    'db.operation.name': 'put',
    'server.address': 'in-process',
    'server.port': 1,
  });
  expect(JSON.stringify(points['db.client.operation.duration'])).not.toContain('await');
  const mutex = { 'quorate.lock.kind': 'mutex' };
  expect(points['quorate.client.lock.wait.duration']).toContainEqual({ ...mutex, 'quorate.lock.granted': true });
  expect(points['quorate.client.lock.hold.duration']).toContainEqual({ ...mutex, 'quorate.lock.end': 'released' });
});

it('OpenTelemetry instrumentation counts the calls that an overloaded client drops', async () => {
  const onDrop = (): void => dropChannel.publish({});
  const dropped = new DroppedCalls({ clock: client.clock, logger: silentLogger, stats: { dropped: 0 }, onDrop });
  for (let count = 0; count < 3; count += 1) dropped.add({ deadlineAt: 0, reject: () => undefined });
  expect(Object.values(await valuesOf('calls.dropped'))).toEqual([3]);
});

/** Returns the values of the metric `quorate.client.METRIC`, by their attributes. */
async function valuesOf(metric: string): Promise<Record<string, unknown>> {
  await reader.forceFlush();
  const all = metrics
    .getMetrics()
    .at(-1)
    ?.scopeMetrics.flatMap((scope) => scope.metrics);
  const points = all?.find(({ descriptor }) => descriptor.name === `quorate.client.${metric}`)?.dataPoints ?? [];
  return Object.fromEntries(
    points.map(({ attributes, value }) => [
      new URLSearchParams(attributes as Record<string, string>).toString(),
      value,
    ]),
  );
}

it('OpenTelemetry instrumentation records the number of ready instances in a service registry', async () => {
  const registry = client.registry('api');
  await registry.register({ address: 'a:1' });
  await registry.register({ address: 'b:1', check: () => false });
  await registry.instances();
  expect(await valuesOf('registry.instances')).toEqual({ 'quorate.name=api': 1 });
});

it('OpenTelemetry instrumentation records the number of partitions that a worker owns, until it stops', async () => {
  const stopping = new AbortController();
  const running = client.partitions('mail', { count: 3 }).run(() => undefined, { signal: stopping.signal });
  await expect.poll(() => valuesOf('partitions.owned')).toEqual({ 'quorate.name=mail': 3 });
  stopping.abort();
  await running;
  expect(await valuesOf('partitions.owned')).toEqual({ 'quorate.name=mail': 0 });
});

it('OpenTelemetry instrumentation records the items of a work set as partitions, under a name of their own', async () => {
  const stopping = new AbortController();
  await client.kv.put('tenants/acme', '1');
  const set = workSet(client, 'mail', { prefix: 'tenants/', value: z.number() });
  const running = set.run(() => undefined, { signal: stopping.signal });
  await expect.poll(() => valuesOf('partitions.owned')).toMatchObject({ 'quorate.name=work-sets%2Fmail': 1 });
  stopping.abort();
  await running;
});

it('OpenTelemetry instrumentation counts the jobs of a queue by outcome, and records the queue depth', async () => {
  const queue = client.queue('jobs', { value: z.string() });
  for (const id of ['good', 'bad', 'bad']) await queue.add(id, { id });
  expect(await valuesOf('queue.depth')).toEqual({ 'quorate.name=jobs': 2 });
  const stopping = new AbortController();
  await queue.process(
    ({ value, attempt }) => {
      if (attempt === 2) stopping.abort();
      if (value === 'bad') throw new Error('failed');
    },
    { attempts: 2, backoff: 0, signal: stopping.signal },
  );
  expect(await valuesOf('queue.jobs')).toEqual({
    'quorate.name=jobs&quorate.job.outcome=added': 2,
    'quorate.name=jobs&quorate.job.outcome=completed': 1,
    'quorate.name=jobs&quorate.job.outcome=retried': 1,
    'quorate.name=jobs&quorate.job.outcome=dead': 1,
  });
  expect(await valuesOf('queue.depth')).toEqual({ 'quorate.name=jobs': 1 });
});

it('OpenTelemetry instrumentation counts the snapshots and events of a change feed, and records its lag', async () => {
  const stopping = new AbortController();
  let lag = 0;
  await client.feed('copy', { prefix: 'fed/' }).consume(
    async (batch) => {
      if (batch.kind === 'synced') await client.txn().then(put('fed/a', ''), put('fed/b', '')).commit();
      if (batch.kind !== 'events') return;
      lag = (await client.kv.put('elsewhere', '')).revision - batch.revision;
      stopping.abort();
    },
    { signal: stopping.signal },
  );
  expect(await valuesOf('feed.snapshots')).toEqual({ 'quorate.name=copy': 1 });
  expect(await valuesOf('feed.events')).toEqual({ 'quorate.name=copy': 2 });
  expect(await valuesOf('feed.lag')).toEqual({ 'quorate.name=copy': lag });
});

it("OpenTelemetry instrumentation propagates the trace ID to the member's slow request log", async () => {
  const slow: (LogFields | undefined)[] = [];
  const warn = (message: string, fields?: LogFields): void => {
    if (message === 'slow request') slow.push(fields);
  };
  const busy = await startServer({ dataDir: ':memory:' }, { logger: { ...silentLogger, warn } });
  const user = await connect(busy, { timeout: 15_000 });
  // Keep the process busy at each stage of a request in turn.
  for (let stage = 0; stage < 8; stage += 1) {
    const written = user.kv.put('k', 'v');
    for (let turn = 0; turn < stage; turn += 1) await new Promise((resolve) => setImmediate(resolve));
    for (const end = performance.now() + 150; performance.now() < end;);
    await written;
  }
  await user.close();
  await busy.stop();
  const traces = named('put key').map((span) => span.spanContext());
  const logged = slow.find((fields) => fields?.['method'] === 'put');
  expect(logged).toMatchObject({ reason: expect.any(String), caller: 'this process' });
  expect(traces).toContainEqual(
    expect.objectContaining({ traceId: logged?.['trace_id'], spanId: logged?.['span_id'] }),
  );
});

it('OpenTelemetry instrumentation is idempotent, and its stop function ends tracing', async () => {
  expect(await instrument()).toBe(stop);
  stop();
  await client.kv.put('k', 'v');
  expect(spans.getFinishedSpans()).toEqual([]);
  stop = await instrument({ tracerProvider, meterProvider });
  await client.kv.put('k', 'v');
  expect(spans.getFinishedSpans()).toHaveLength(1);
});

it('instrument() rejects a misspelled option, also while it is active', async () => {
  await expect(instrument({ traceProvider: tracerProvider } as never)).rejects.toThrow('has no option "traceProvider"');
});

it('stopping OpenTelemetry instrumentation ends open spans, and does not affect a later instrument() call', async () => {
  const held = await client.mutex('left').acquire();
  const isQueued = nextResponse('grantAcquire');
  const waiter = other.mutex('left').acquire();
  await isQueued;
  const former = stop;
  former();
  expect(named('acquire mutex')).toHaveLength(2);
  stop = await instrument({ tracerProvider, meterProvider });
  former();
  expect(await instrument()).toBe(stop);
  await held.release();
  await (await waiter).release();
});

it('OpenTelemetry instrumentation records metrics if the global meter provider is registered later', async () => {
  stop();
  const exporter = new InMemoryMetricExporter(AggregationTemporality.CUMULATIVE);
  const later = new PeriodicExportingMetricReader({ exporter, exportIntervalMillis: 3_600_000 });
  const sdk = new MeterProvider({ readers: [later] });
  const end = await instrument({ tracerProvider });
  await client.kv.put('k', 'v');
  globalMetrics.setGlobalMeterProvider(sdk);
  await client.kv.put('k', 'v');
  await later.forceFlush();
  globalMetrics.disable();
  end();
  stop = await instrument({ tracerProvider, meterProvider });
  const found = exporter.getMetrics().flatMap(({ scopeMetrics }) => scopeMetrics.flatMap((scope) => scope.metrics));
  expect(found.map(({ descriptor }) => descriptor.name)).toEqual(['db.client.operation.duration']);
  await sdk.shutdown();
});

it('the OpenTelemetry loader names the package to install if @opentelemetry/api is missing or too old', async () => {
  const missing = loadApi(() => Promise.reject(new Error('Cannot find package')));
  await expect(missing).rejects.toThrow(/^UNSUPPORTED: traces need .* npm install @opentelemetry\/api$/);
  await expect(loadApi(async () => ({ trace }))).rejects.toThrow('is too old; traces need @opentelemetry/api 1.9');
  expect(await loadApi()).toHaveProperty('trace');
});

it.each([
  ['10.0.0.1:2379', { 'server.address': '10.0.0.1', 'server.port': 2379 }],
  ['[::1]:2379', { 'server.address': '::1', 'server.port': 2379 }],
  [undefined, {}],
])('the member address %s maps to the OpenTelemetry attributes server.address and server.port', (member, attributes) =>
  expect(serverAttributes(member)).toEqual(attributes),
);
