/** Long-lived objects of a member and of the SDK must not keep the large buffers alive that their bytes came from. */
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { request as requestHttp } from 'node:http';
import { connect as connectHttp2 } from 'node:http2';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { describe, expect, it, onTestFinished } from 'vitest';
import { z } from 'zod';
import { type Client, connect, put } from '../../client/index.ts';
import { createConfig } from '../../server/config/config.ts';
import { HeaderDecoder } from '../../server/rpc/http2/hpack-decoder.ts';
import { startServer } from '../../server/server.ts';
import { serveMember } from '../server/rpc/served-member.ts';

const BLOCK_BYTES = 64 * 1024;
const COUNT = 20;

setFlagsFromString('--expose-gc');
const collectGarbage = runInNewContext('gc') as () => void;
const ignore = (): void => undefined;

async function bufferBytes(): Promise<number> {
  await setImmediate();
  // V8 frees ArrayBuffers in the background, and the second collection waits for that.
  collectGarbage();
  collectGarbage();
  return process.memoryUsage().arrayBuffers;
}

/** Creates objects, each with a new block of the Buffer pool, and expects that they do not keep a block each. */
async function expectNoBlocksKept(create: (name: string) => Promise<unknown>): Promise<void> {
  const { poolSize } = Buffer;
  onTestFinished(() => void (Buffer.poolSize = poolSize));
  Buffer.poolSize = BLOCK_BYTES;
  const kept = [await create('first')];
  const before = await bufferBytes();
  for (let number = 0; number < COUNT; number += 1) {
    for (let part = 0; part < 4; part += 1) Buffer.allocUnsafe(BLOCK_BYTES / 4);
    kept.push(await create(`name-${number}`));
  }
  expect(((await bufferBytes()) - before) / kept.length).toBeLessThan(BLOCK_BYTES / 2);
}

describe('no block of memory stays allocated for', () => {
  const codec = { encode: String, decode: (bytes: Uint8Array) => bytes };

  it.each<[string, (client: Client, name: string) => unknown]>([
    ['a value and its watch event', (client, name) => client.kv.put(name, '1')],
    ['a transaction', (client, name) => client.txn().then(put(name, '1'), put('b', '1')).commit()],
    ['a value that was read', (client, name) => client.kv.put(name, '1').then(() => client.kv.get(name))],
    ['a lease', (client) => client.lease.grant({ ttl: 60_000 })],
    ['a mirror', (client, name) => client.mirror(name, { value: z.number() })],
    ['a held lock', (client, name) => client.mutex(name).acquire({ read: [name] })],
    ['a watched lock', async (client, name) => (await client.mutex(name).acquire()).signal],
    ['a waiter', (client, name) => [1, 2].map(() => client.semaphore(name, { permits: 1 }).acquire().catch(ignore))],
    [
      'a leader',
      (client, name) =>
        new Promise((resolve) => {
          const leading = client
            .election(name)
            .lead((term) => (resolve(term), once(term.stopSignal, 'abort')), { value: name });
          leading.catch(ignore);
        }),
    ],
    ['a result of once', (client, name) => client.once(`once-${name}`, (): unknown => 1, { codec })],
  ])('%s', async (_, create) => {
    const client = await connect((await serveMember()).url);
    onTestFinished(() => client.close());
    await client.mirror('name-', { value: z.number() });
    await expectNoBlocksKept(async (name) => {
      const created = await create(client, name);
      await client.kv.get('k');
      return created;
    });
  });

  it.each([
    ['/etcdserverpb.Lease/LeaseKeepAlive', [8, 1], 'write'],
    ['/etcdserverpb.Watch/Watch', [10, 3, 10, 1, 97], 'write'],
    ['/quorate.v1.Coordination/Observe', [10, 1, 97], 'write'],
    ['/v3electionpb.Election/Observe', [10, 1, 97], 'end'],
    ['/v3electionpb.Election/Campaign', [10, 1, 97], 'end'],
    ['/v3lockpb.Lock/Lock', [10, 1, 97], 'end'],
  ] as const)('an open call of %s', async (path, request, send) => {
    const member = await serveMember();
    // A grpc-js client would itself keep the first message of each call.
    const session = connectHttp2(member.url).on('error', ignore);
    onTestFinished(() => session.destroy());
    let closed = 0;
    await expectNoBlocksKept(async () => {
      const stream = session.request({ ':method': 'POST', ':path': path, 'content-type': 'application/grpc' });
      stream
        .on('error', ignore)
        .on('end', () => (closed += 1))
        .resume();
      stream[send](Uint8Array.of(0, 0, 0, 0, request.length, ...request));
      await member.http('/kv/k');
    });
    // Only the first holder of a lock gets a response.
    expect(closed).toBeLessThanOrEqual(1);
  });

  it.each([
    ['GET', '/watch/a?prefix'],
    ['POST', '/locks/a?wait=600'],
  ])('an open request %s %s', async (method, path) => {
    const member = await serveMember();
    const statuses = new Set<number | undefined>();
    await expectNoBlocksKept(async () => {
      const request = requestHttp(member.url + path, { method }, (response) =>
        statuses.add(response.resume().statusCode),
      );
      onTestFinished(() => void request.destroy());
      await once(request.on('error', ignore).end(), 'finish');
      await member.http('/kv/k');
    });
    expect([...statuses]).toEqual([200]);
  });

  it('the last headers of a connection', () =>
    expectNoBlocksKept((name) => {
      const decoder = new HeaderDecoder();
      decoder.decode(Buffer.from([0x41, name.length, ...Buffer.from(name)]));
      return Promise.resolve(decoder);
    }));
});

it('a member frees the log that it loaded at startup when it trims the log', async () => {
  const dataDir = await mkdtemp(join(tmpdir(), 'quorate-log-'));
  onTestFinished(() => rm(dataDir, { recursive: true, force: true }));
  const valueBytes = 500_000;
  /** Starts the member, writes `count` values, and returns the bytes of all buffers while the member still runs. */
  const run = async (count: number, value: string): Promise<number> => {
    const urls = { 'listen-client-urls': 'http://127.0.0.1:0', 'listen-peer-urls': 'http://127.0.0.1:0' };
    const trimming = { 'snapshot-count': 2 * COUNT, 'snapshot-catchup-entries': 0 };
    const server = await startServer(createConfig({ 'data-dir': dataDir, ...urls, ...trimming }));
    const client = await connect(server.clientUrls);
    try {
      for (let number = 0; number < count; number += 1) await client.kv.put('key', value);
      return await bufferBytes();
    } finally {
      await client.close();
      await server.stop();
    }
  };
  const before = await bufferBytes();
  await run(COUNT, 'v'.repeat(valueBytes));
  expect((await run(4 * COUNT, '')) - before).toBeLessThan((COUNT * valueBytes) / 2);
});
