import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import type { Client, KeyValue } from '../../../client/index.ts';
import type { Transport } from '../../../client/transport/transport.ts';
import { put, txn } from '../../server/node/requests.ts';
import { SdkCluster, SLOW_TICKS } from '../sdk-cluster.ts';

const KEYS = Array.from({ length: 10_001 }, (_, n) => `k${String(n).padStart(5, '0')}`);
const PAGES = 11;
const ALL = { prefix: 'k' };

describe('a scan of a large range', () => {
  const cluster = new SdkCluster(1, { ...SLOW_TICKS, checkInvariants: false });
  let client: Client;
  /** What happens to the next RangeStream call. `lost` drops everything after the second response. */
  let streamFault: 'served' | 'unknown' | 'lost';
  let sentBefore: number;
  const pages = (): number => client.stats().sent - sentBefore;

  const transport: Transport = {
    connect(address) {
      const connection = cluster.network.connect(address);
      const stream: typeof connection.stream = (method, metadata, handler) => {
        if (!method.endsWith('/RangeStream') || streamFault === 'served')
          return connection.stream(method, metadata, handler);
        if (streamFault === 'unknown') return connection.stream(`${method}2`, metadata, handler);
        let received = 0;
        const inner = connection.stream(method, metadata, {
          onMessage(bytes) {
            received += 1;
            if (received < 3) handler.onMessage(bytes);
          },
          onEnd: () => undefined,
        });
        const cancel = (): void => handler.onEnd({ name: 'CANCELLED', text: '', wasSent: true });
        return { send: (bytes) => inner.send(bytes), pause: () => undefined, resume: () => undefined, cancel };
      };
      return { ...connection, stream };
    },
  };

  beforeAll(async () => {
    await cluster.startAll();
    await cluster.run(cluster.nodes.member(1n).kv.txn(txn({ success: KEYS.map((key) => put(`app/${key}`, key)) })));
    client = await cluster.connect({ namespace: 'app/', transport });
  });
  afterAll(() => cluster.run(client.close()));
  beforeEach(() => {
    streamFault = 'served';
    sentBefore = client.stats().sent;
  });

  /** Resolves with the keys that equal their values. `midway` runs when the scan has reached the streamed keys. */
  async function keysOf(scan: AsyncIterable<KeyValue>, midway?: () => unknown): Promise<string> {
    const keys: string[] = [];
    for await (const kv of scan) if (kv.key === kv.text() && keys.push(kv.key) === 1_500) await midway?.();
    return keys.join();
  }

  it('streams the keys after the first page', async () => {
    expect(await cluster.run(keysOf(client.kv.scan(ALL)))).toBe(KEYS.join());
    expect(pages()).toBe(1);
  });

  it('reads pages if pageSize is set', async () => {
    expect(await cluster.run(keysOf(client.kv.scan(ALL, { pageSize: 5_000 })))).toBe(KEYS.join());
    expect(pages()).toBe(3);
  });

  it('falls back to paginated reads if the server lacks the RangeStream RPC', async () => {
    streamFault = 'unknown';
    expect(await cluster.run(keysOf(client.kv.scan(ALL)))).toBe(KEYS.join());
    expect(pages()).toBe(PAGES);
  });

  it('rejects with CANCELED when its signal is aborted', async () => {
    const aborter = new AbortController();
    const scan = keysOf(client.kv.scan(ALL, { signal: aborter.signal }), () => aborter.abort());
    await expect(cluster.run(scan)).rejects.toMatchObject({ code: 'CANCELED' });
  });

  it('continues in pages of the same revision if the stream stalls', async () => {
    streamFault = 'lost';
    const scan = keysOf(client.kv.scan(ALL), () => client.kv.put('k10000', 'new'));
    expect(await cluster.run(scan)).toBe(KEYS.join());
    // Two streamed chunks replace two pages, and the put is one more request.
    expect(pages()).toBe(PAGES - 2 + 1);
  });
});
