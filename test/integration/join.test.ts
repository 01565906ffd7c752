/** A member with an empty disk never takes an id under which somebody may have voted, whatever it is told first. */
import { Server, ServerCredentials } from '@grpc/grpc-js';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { createConfig } from '../../server/config/config.js';
import { joinCluster } from '../../server/bootstrap/join.js';
import { silentLogger } from '../../server/lib/logger.js';
import { serveAdmission, serveDescription } from '../../server/rpc/peer/describe.js';
import { encodeDescription } from '../../server/storage/codec/description.js';
import { freePort } from '../harness/ports.js';

let server: Server;
beforeEach(() => {
  server = new Server();
});
afterEach(() => server.forceShutdown());

it('says where the member that was added is awaited, if that is elsewhere', async () => {
  const [ownPort, otherPort] = [await freePort(), await freePort()];
  const awaited = { id: 5n, name: '', peerUrls: ['http://10.0.0.4:2380'], clientUrls: [] };
  serveDescription(server, () => encodeDescription({ clusterId: 1n, members: [awaited], founders: new Map() }));
  await new Promise((resolve) =>
    server.bindAsync(`127.0.0.1:${otherPort}`, ServerCredentials.createInsecure(), resolve),
  );
  const config = createConfig({
    name: 'b',
    'initial-cluster-state': 'existing',
    'initial-cluster': `a=http://127.0.0.1:${otherPort},b=http://127.0.0.1:${ownPort}`,
    'initial-advertise-peer-urls': `http://127.0.0.1:${ownPort}`,
  });
  const asked = new AbortController();
  const said = new Promise((resolve) => {
    const logger = { ...silentLogger, warn: (_: string, facts?: object) => resolve(JSON.stringify(facts)) };
    joinCluster(config, { certificates: undefined, logger, signal: asked.signal }).catch(() => undefined);
  });
  expect(await said).toContain('it awaits one at http://10.0.0.4:2380');
  asked.abort();
});

it('asks a member that may be behind only once that one has asked its leader', async () => {
  const [ownPort, otherPort] = [await freePort(), await freePort()];
  const own = `http://127.0.0.1:${ownPort}`;
  const recordOf = (id: bigint) => ({ id, name: '', peerUrls: [own], clientUrls: [] });
  // It has missed that member 5 has started, and lost its disk.
  let known = [recordOf(5n)];
  serveDescription(server, () => encodeDescription({ clusterId: 1n, members: known, founders: new Map() }));
  serveAdmission(server, async () => void (known = [recordOf(6n)]));
  await new Promise((resolve) =>
    server.bindAsync(`127.0.0.1:${otherPort}`, ServerCredentials.createInsecure(), resolve),
  );
  const config = createConfig({
    name: 'b',
    'initial-cluster-state': 'existing',
    'initial-cluster': `a=http://127.0.0.1:${otherPort},b=${own}`,
    'initial-advertise-peer-urls': own,
  });
  const parts = { certificates: undefined, logger: silentLogger, signal: undefined };
  const joined = await joinCluster({ ...config, joinsByItself: true }, parts);
  expect(joined?.identity).toEqual({ clusterId: 1n, memberId: 6n });
});
