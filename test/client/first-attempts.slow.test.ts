/** Tests the calls that a new user writes without the manual. */
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { z } from 'zod';
import { connect, createAdmin } from '../../client/index.ts';
import { silentLogger } from '../../client/lib/logger.ts';
import { MemoryTransport } from '../../client/transport/memory-transport.ts';
import { startServer } from '../../server/index.ts';
import { startCluster, startWithClients } from './fixture.ts';

describe('options as the only argument', () => {
  async function serve() {
    const server = await startServer({ dataDir: ':memory:' });
    vi.stubEnv('QUORATE_ENDPOINTS', 'm:1');
    onTestFinished(async () => {
      vi.unstubAllEnvs();
      await server.stop();
    });
    return { server, transport: new MemoryTransport(new Map([['m:1', server.inProcess]])) };
  }

  it('use the endpoints of the environment, or their own', async () => {
    const { server, transport } = await serve();
    const [named, other] = [await connect({ name: 'billing', transport }), await connect({ endpoints: server })];
    await named.mutex('m').acquire();
    expect(JSON.stringify(await other.locks.query())).toContain('billing');
    await Promise.all([named.close(), other.close()]);
    const admin = createAdmin({ transport });
    expect(await admin.members.list()).toHaveLength(1);
    admin.close();
  });

  it('never fall back to the environment for misnamed endpoints', async () => {
    const { transport } = await serve();
    await expect(connect({ hosts: 'a:1', transport } as never)).rejects.toThrow('connect has no option "hosts"');
  });
});

describe('a queue without a schema', () => {
  it('stores and reads plain JSON', async () => {
    const { cluster, client, other } = await startWithClients();
    await client.queue('mail', { maxDepth: 1 }).add({ to: 'ann' });
    const mail = other.queue<{ to: string }>('mail');
    const received = new Promise((resolve) => void mail.process((job) => resolve(job.value.to)));
    expect(await cluster.advanceUntil(received)).toBe('ann');
  });

  it('rejects a value that JSON would change, unless it has a codec', async () => {
    const { client } = await startWithClients();
    await expect(client.queue('q').add({ at: new Date() })).rejects.toThrow('JSON does not preserve the Date');
    const codec = { encode: String, decode: (bytes: Uint8Array) => BigInt(Buffer.from(bytes).toString()) };
    await expect(client.queue('n', { codec }).add(1n)).resolves.toBeDefined();
  });

  it.each([z.string(), { schema: z.string() }, { value: undefined }])(
    'is not a misplaced schema (%#)',
    async (options) => {
      const client = await (await startCluster()).connect('client', { logger: silentLogger });
      const put = async (): Promise<unknown> => client.keyspace('k/', options as never).put('a', 1);
      await expect(put()).rejects.toThrow(/must be a Standard Schema|its options are value/);
      expect(() => client.queue('q', options as never)).toThrow('INVALID_ARGUMENT');
    },
  );
});

describe('a transaction', () => {
  it('reports that client.kv.put writes outside it', async () => {
    const { client } = await startWithClients();
    const writing = client.kv.put('k', 'v');
    expect(() => client.txn().then(writing as never)).toThrow(/Import put.*outside the transaction/);
    await writing;
  });

  it('rejects a wrapper of a lock when it commits', async () => {
    const { client } = await startWithClients();
    const wrapper = { assertHeld: () => undefined } as never;
    await expect(client.txn().require(wrapper).commit()).rejects.toThrow(/^INVALID_ARGUMENT.*wrapper/);
    await expect(client.transact((tx) => tx.require(wrapper))).rejects.toThrow(/^INVALID_ARGUMENT.*wrapper/);
  });

  it('passes on the TypeError of its callback', async () => {
    const { client } = await startWithClients();
    const bug = new TypeError('a bug');
    await expect(client.transact(() => Promise.reject(bug))).rejects.toBe(bug);
  });
});
