/** Stops jobs, batches and cron runs that pass their `stopSignal` to real APIs, and return without an error. */
import { execFile, spawn } from 'node:child_process';
import { addAbortListener, EventEmitter, on, once } from 'node:events';
import { watch, writeFile } from 'node:fs/promises';
import { createServer, get } from 'node:http';
import { connect as connectSocket } from 'node:net';
import { devNull } from 'node:os';
import { createInterface } from 'node:readline/promises';
import { addAbortSignal, PassThrough } from 'node:stream';
import { finished, pipeline } from 'node:stream/promises';
import { scheduler, setInterval, setTimeout as delay } from 'node:timers/promises';
import { aborted, promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { type Client, connect } from '../../../../client/index.ts';
import { type RunningServer, startServer } from '../../../../server/index.ts';

type Use = (signal: AbortSignal, client: Client, closing: Promise<void>) => Promise<unknown>;
interface Kind {
  start(this: void, client: Client, callback: (owner: { stopSignal: AbortSignal }) => Promise<void>): unknown;
  isDone(this: void, client: Client): Promise<boolean>;
}

const LONG_MS = 600_000;
const silent = createServer(() => undefined);
const port = () => Object(silent.address()).port;
const derived = (signal: AbortSignal) => AbortSignal.any([signal, AbortSignal.timeout(LONG_MS)]);
const endless = () => new PassThrough();

async function poll(isStopped: () => unknown) {
  while (!isStopped()) await delay(2);
}

/** Each use lasts until the signal aborts. */
const USES: Record<string, Use> = {
  aborted: (signal) => poll(() => signal.aborted),
  reason: (signal) => poll(() => signal.reason !== undefined),
  'a caught throwIfAborted': (signal) => poll(() => signal.throwIfAborted()),
  addEventListener: (signal) => new Promise((resolve) => signal.addEventListener('abort', resolve)),
  // oxlint-disable-next-line unicorn/prefer-add-event-listener -- the property is the subject of this row
  onabort: (signal) => new Promise((resolve) => (signal.onabort = resolve)),
  'events.addAbortListener': (signal) => new Promise((resolve) => addAbortListener(signal, resolve)),
  'events.once of the signal': (signal) => once(signal, 'abort'),
  'events.once': (signal) => once(new EventEmitter(), 'never', { signal }),
  'events.on': (signal) => on(new EventEmitter(), 'never', { signal }).next(),
  'util.aborted': (signal) => aborted(signal, silent),
  fetch: (signal) => fetch(`http://127.0.0.1:${port()}`, { signal }),
  'fetch with a derived signal': (signal) => fetch(`http://127.0.0.1:${port()}`, { signal: derived(signal) }),
  'a Request': (signal) => fetch(new Request(`http://127.0.0.1:${port()}`, { signal })),
  'http.get': (signal) => once(get({ host: '127.0.0.1', port: port(), signal }), 'response'),
  'net.connect': (signal) => once(connectSocket({ host: '127.0.0.1', port: port(), signal }), 'data'),
  setTimeout: (signal) => delay(LONG_MS, undefined, { signal }),
  setInterval: (signal) => setInterval(LONG_MS, undefined, { signal }).next(),
  'scheduler.wait in Promise.allSettled': (signal) => Promise.allSettled([scheduler.wait(LONG_MS, { signal })]),
  pipeline: (signal) => pipeline(endless(), endless(), { signal }),
  addAbortSignal: (signal) => finished(addAbortSignal(signal, endless())),
  pipeTo: (signal) => new ReadableStream().pipeTo(new WritableStream(), { signal }),
  readline: (signal) => createInterface(endless(), endless()).question('', { signal }),
  'fs.watch': (signal) => watch(import.meta.filename, { signal }).next(),
  'fs.writeFile': (signal) => writeFile(devNull, setInterval(2, 'x'), { signal }),
  spawn: (signal) => once(spawn('cat', { signal }), 'exit'),
  execFile: (signal) => promisify(execFile)('cat', { signal }),
  'polling a derived signal': (signal) => {
    const twice = AbortSignal.any([derived(signal)]);
    return poll(() => twice.aborted);
  },
  'a watch': (signal, client) => Array.fromAsync(client.watch('never', { signal })),
  'a timer with the signal of a nested lock': (_, client) =>
    client.locks.request(crypto.randomUUID(), (lock) =>
      delay(LONG_MS, undefined, { signal: derived(lock.stopSignal) }),
    ),
};

const KINDS: Record<'job' | 'batch' | 'cron run', Kind> = {
  job: {
    start: (client, callback) =>
      client
        .queue('x')
        .add(1)
        .then(() => void client.queue('x').process(callback)),
    isDone: async (client) => (await client.queue('x').stats()).ready === 0,
  },
  batch: {
    start: (client, callback) => void client.feed('x', { prefix: 'p/' }).consume(callback),
    isDone: async (client) => (await client.kv.get('feed/x/cursor')) !== null,
  },
  'cron run': {
    async start(client, callback) {
      await client.cron('x', { rule: '0 0 29 2 *', timezone: 'UTC' }, callback);
      await client.schedules.trigger('x');
    },
    isDone: async (client) => (await client.schedules.history('x')).some(({ state }) => state === 'succeeded'),
  },
};

let server: RunningServer;
beforeAll(async () => {
  server = await startServer({ dataDir: ':memory:' });
  await once(silent.listen(0, '127.0.0.1'), 'listening');
});
afterAll(async () => {
  silent.close().closeAllConnections();
  await server.stop();
});

async function connectTwo() {
  const logger = { debug() {}, info() {}, warn() {}, error() {} };
  const options = { namespace: `${crypto.randomUUID()}/`, logger };
  const [client, other] = await Promise.all([connect(server, options), connect(server, options)]);
  onTestFinished(() => other.close());
  return { client, other };
}

describe.each(Object.entries(KINDS))('a %s that returns after client.close', (_, { start, isDone }) => {
  async function isDoneAfter(use: Use) {
    const { client, other } = await connectTwo();
    const started = Promise.withResolvers<void>();
    const closing = Promise.withResolvers<void>();
    let hasReturned = false;
    await start(client, async ({ stopSignal }) => {
      const work = use(stopSignal, client, closing.promise).catch(() => undefined);
      await client.kv.get('a round trip, in which the nested calls start');
      started.resolve();
      await work;
      hasReturned = true;
    });
    await started.promise;
    closing.resolve();
    await client.close({ timeout: 20_000 });
    expect(hasReturned).toBe(true);
    return isDone(other);
  }

  it.each(Object.entries(USES))('is not done after %s', async (_name, use) => {
    expect(await isDoneAfter(use)).toBe(false);
  });

  it('is done if it has not used the signal', async () => {
    expect(await isDoneAfter((_signal, _client, closing) => closing.then(() => delay(5)))).toBe(true);
  });
});
