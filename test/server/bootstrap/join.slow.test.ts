/** Tests that a member with an empty disk never takes an ID that may already have voted, even if a peer is stale. */
import { once } from 'node:events';
import { createServer } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { createConfig } from '../../../server/config/config.ts';
import { joinCluster } from '../../../server/bootstrap/join.ts';
import { silentLogger } from '../../../server/lib/logger.ts';
import { systemClock } from '../../../server/lib/clock.ts';
import { UNLIMITED } from '../../../server/rpc/call/partial-message.ts';
import { MethodRegistry } from '../../../server/rpc/call/registry.ts';
import { GrpcJsServer } from '../../../server/rpc/grpc-js/server.ts';
import { serveAdmission, serveDescription } from '../../../server/rpc/peer/describe.ts';
import { encodeDescription } from '../../../server/storage/codec/description.ts';
import { freePort } from '../../harness/ports.ts';

async function listen(methods: MethodRegistry, port: number): Promise<void> {
  const server = new GrpcJsServer({
    methods,
    clock: systemClock,
    receiveBytesMax: 4_096,
    budget: UNLIMITED,
    streamsMax: 8,
  });
  const listener = createServer((socket) => server.accept(socket));
  await once(listener.listen(port, '127.0.0.1'), 'listening');
  onTestFinished(() => {
    listener.close();
    server.close();
  });
}

it('a joining member logs the peer URL that the cluster expects if its own URL differs', async () => {
  const [ownPort, otherPort] = [await freePort(), await freePort()];
  const awaited = { id: 5n, name: '', peerUrls: ['http://10.0.0.4:2380'], clientUrls: [] };
  const methods = new MethodRegistry();
  serveDescription(methods, () => encodeDescription({ clusterId: 1n, members: [awaited], bootstrapDisks: new Map() }));
  await listen(methods, otherPort);
  const config = createConfig({
    name: 'b',
    'initial-cluster-state': 'existing',
    'initial-cluster': `a=http://127.0.0.1:${otherPort},b=http://127.0.0.1:${ownPort}`,
    'listen-peer-urls': `http://127.0.0.1:${ownPort}`,
  });
  const controller = new AbortController();
  const logged = new Promise((resolve) => {
    const logger = { ...silentLogger, warn: (_: string, facts?: object) => resolve(JSON.stringify(facts)) };
    joinCluster(config, { certificates: undefined, logger, signal: controller.signal }).catch(() => undefined);
  });
  expect(await logged).toContain('it expects a new member at http://10.0.0.4:2380');
  controller.abort();
});

it('a member that rejoins after losing its disk gets a new member ID, even if a stale peer still lists the old ID', async () => {
  const [ownPort, otherPort] = [await freePort(), await freePort()];
  const own = `http://127.0.0.1:${ownPort}`;
  const recordOf = (id: bigint) => ({ id, name: '', peerUrls: [own], clientUrls: [] });
  // This peer is stale: it does not know that member 5 has already started and then lost its disk.
  let known = [recordOf(5n)];
  const methods = new MethodRegistry();
  serveDescription(methods, () => encodeDescription({ clusterId: 1n, members: known, bootstrapDisks: new Map() }));
  serveAdmission(methods, async () => void (known = [recordOf(6n)]));
  await listen(methods, otherPort);
  const config = createConfig({
    name: 'b',
    'initial-cluster-state': 'existing',
    'initial-cluster': `a=http://127.0.0.1:${otherPort},b=${own}`,
    'listen-peer-urls': own,
  });
  const deps = { certificates: undefined, logger: silentLogger, signal: undefined };
  const joined = await joinCluster({ ...config, joinsByItself: true }, deps);
  expect(joined?.identity).toEqual({ clusterId: 1n, memberId: 6n });
});
