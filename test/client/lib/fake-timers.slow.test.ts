/**
 * Tests that the client and an embedded member keep using real timers when an application's test installs fake ones.
 */
import { afterAll, afterEach, beforeAll, expect, it, vi } from 'vitest';
import { connect } from '../../../client/index.ts';
import { createConfig, type RunningServer, startServer } from '../../../server/index.ts';
import { ANY_PORTS } from '../../harness/ports.ts';

const TIMERS = ['setTimeout', 'clearTimeout', 'setInterval', 'clearInterval', 'Date', 'performance'] as const;
let server: RunningServer;

beforeAll(async () => {
  server = await startServer(createConfig({ 'data-dir': ':memory:', ...ANY_PORTS }));
});
afterEach(() => void vi.useRealTimers());
afterAll(() => server.stop());

it.each([
  { where: 'in this process', reach: () => server, options: undefined },
  { where: 'over gRPC, which needs setImmediate', reach: () => server.clientUrls, options: { toFake: [...TIMERS] } },
])("a client works under Vitest's fake timers when it connects to a member $where", async ({ reach, options }) => {
  vi.useFakeTimers(options);
  const client = await connect(reach());
  await client.kv.put('a', '1');
  expect((await client.kv.get('a'))?.text()).toBe('1');
  const held = await client.mutex('m').acquire();
  await expect(client.mutex('m').acquire({ timeout: 50 })).rejects.toMatchObject({ code: 'DEADLINE_EXCEEDED' });
  vi.setSystemTime(Date.now() + 86_400_000);
  await vi.advanceTimersByTimeAsync(60_000);
  held.assertHeld();
  await held.release();
  await client.close();
});
