/** Tests the traces of cron runs, jobs, feed batches, partition runs and terms, in virtual time. */
import { context, SpanStatusCode, trace } from '@opentelemetry/api';
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks';
import { TracerProvider, InMemorySpanExporter, type ReadableSpan, SimpleSpanProcessor } from '@opentelemetry/sdk-trace';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { z } from 'zod';
import { type Client, QuorateError, workSet } from '../../../../client/index.ts';
import { campaign } from '../../../../client/integrations/nestjs/campaign.ts';
import { instrument } from '../../../../client/integrations/otel/index.ts';
import { silentLogger } from '../../../../client/lib/logger.ts';
import { never, startCluster, waitFor } from '../../fixture.ts';

interface Limits {
  readonly progressTimeout?: number;
}

interface Recipe {
  readonly span: string;
  readonly attributes: object;
  /** Registers `callback`. The recipe calls it again after an error. */
  readonly start: (client: Client, callback: () => Promise<void>, limits: Limits) => Promise<unknown>;
}

const NUMBERS = { value: z.number() };
const RECIPES: readonly Recipe[] = [
  {
    span: 'run cron',
    attributes: { 'quorate.name': 'report', 'quorate.attempt': 1 },
    start: (client, callback, limits) =>
      client.cron('report', { rule: '* * * * * *', timezone: 'UTC', ...limits }, callback),
  },
  {
    span: 'run job',
    attributes: { 'quorate.name': 'mail', 'quorate.attempt': 1 },
    start: (client, callback, limits) => client.queue('mail', NUMBERS).process(callback, { attempts: 5, ...limits }),
  },
  {
    span: 'run batch',
    attributes: { 'quorate.name': 'search' },
    async start(client, callback, limits) {
      const feed = client.feed('search', { prefix: 'products/' });
      while (client.state !== 'closed') await feed.consume(callback, limits).catch(() => undefined);
    },
  },
  {
    span: 'run partition',
    attributes: { 'quorate.name': 'shards', 'quorate.partition': 0 },
    start: (client, callback, limits) => client.partitions('shards', { count: 1 }).run(callback, limits),
  },
  {
    span: 'run partition',
    attributes: { 'quorate.name': 'connectors' },
    start: (client, callback, limits) =>
      workSet(client, 'connectors', { prefix: 'tenants/', ...NUMBERS }).run(callback, limits),
  },
  {
    span: 'run term',
    attributes: {},
    start: (client, callback, limits) => client.election('indexer').lead(callback, { restart: true, ...limits }),
  },
];

beforeAll(() => void context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable()));
afterAll(() => context.disable());

async function startTraced() {
  const exporter = new InMemorySpanExporter();
  const tracerProvider = new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter })] });
  const cluster = await startCluster();
  const client = await cluster.connect('app', { logger: silentLogger });
  await client.queue('mail', NUMBERS).add(1);
  await client.kv.put('tenants/acme', '1');
  onTestFinished(await instrument({ tracerProvider }));
  const startup = tracerProvider.getTracer('test').startSpan('startup');
  const select = (matches: (span: ReadableSpan) => boolean): ReadableSpan[] =>
    exporter.getFinishedSpans().filter(matches);
  return {
    cluster,
    client,
    named: (name: string) => select((span) => span.name === name),
    inStartupTrace: () => select((span) => span.spanContext().traceId === startup.spanContext().traceId),
    register: (start: () => Promise<unknown>): void => {
      context.with(trace.setSpan(context.active(), startup), start).catch(() => undefined);
    },
  };
}

describe.each(RECIPES)('the span $span', ({ span: name, attributes, start }) => {
  it('is the root of a new trace for each call, and records the error of that call', async () => {
    const { cluster, client, named, inStartupTrace, register } = await startTraced();
    const errors = [new RangeError('the mail is too large'), new QuorateError('KEY_NOT_FOUND', { detail: 'secret' })];
    const callback = async (): Promise<void> => {
      await client.kv.put('k', 'v');
      const error = errors.shift();
      if (error !== undefined) throw error;
    };
    register(() => start(client, callback, {}));
    await waitFor(cluster, () => named(name).length >= 3);

    const spans = named(name).slice(0, 3);
    const [failed, rejected, returned] = spans;
    expect(spans.map((span) => span.parentSpanContext)).toEqual([undefined, undefined, undefined]);
    const parents = named('put key').map((span) => span.parentSpanContext?.spanId);
    expect(parents).toEqual(expect.arrayContaining(spans.map((span) => span.spanContext().spanId)));
    expect(failed).toMatchObject({
      attributes: { ...attributes, 'error.type': 'RangeError' },
      status: { code: SpanStatusCode.ERROR },
      events: [{ name: 'exception', attributes: { 'exception.message': 'the mail is too large' } }],
    });
    expect(rejected).toMatchObject({ status: { code: SpanStatusCode.ERROR, message: 'KEY_NOT_FOUND' }, events: [] });
    expect(returned?.status).toEqual({ code: SpanStatusCode.UNSET });
    expect(inStartupTrace().map((span) => span.name)).toEqual([]);
  });

  it('ends with an error when the callback stalls', async () => {
    const { cluster, client, named, register } = await startTraced();
    register(() => start(client, never, { progressTimeout: 2_000 }));
    await waitFor(cluster, () => named(name).length > 0);
    expect(named(name)[0]?.status).toEqual({ code: SpanStatusCode.ERROR, message: 'progressTimeout' });
  });

  it('has an error if the callback throws undefined', async () => {
    const { cluster, client, named, register } = await startTraced();
    register(() => start(client, () => Promise.reject(undefined), {}));
    await waitFor(cluster, () => named(name).length > 0);
    expect(named(name)[0]?.status.code).toBe(SpanStatusCode.ERROR);
  });
});

it('the callbacks of a lock and of once stay in the trace of their caller', async () => {
  const { cluster, client, inStartupTrace, register } = await startTraced();
  const write = (): Promise<unknown> => client.kv.put('k', 'v').then(() => 1);
  register(() => Promise.all([client.mutex('m').run(write), client.once('o', write)]));
  await cluster.advance(1_000);
  expect(inStartupTrace().filter((span) => span.name === 'put key')).toHaveLength(2);
});

it('the span of a @LeaderOnly term records the error of the method', async () => {
  const { cluster, client, named, register } = await startTraced();
  const call = (): Promise<never> => Promise.reject(new RangeError('the index is too large'));
  const job = { decorator: '@LeaderOnly', name: 'indexer', method: 'Indexer.run', options: {}, call } as const;
  register(() => campaign(client, job, silentLogger, new AbortController().signal));
  await waitFor(cluster, () => named('run term').length > 0);
  expect(named('run term')[0]?.status).toEqual({ code: SpanStatusCode.ERROR, message: 'RangeError' });
});
