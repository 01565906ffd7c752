/** The one end-to-end test of `npm test`: three members with real sockets and disks, and two clients. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { MaintenanceDefinition } from '../proto/gen/etcd/maintenance.ts';
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../client/index.ts';
import { createConfig, startServer } from '../server/index.ts';
import { freePort } from './harness/ports.ts';
import { callMember } from './integration/members-client.ts';

it('a lock and a write survive the loss of the leader', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-smoke-'));
  onTestFinished(() => rm(folder, { recursive: true }));
  const members = await Promise.all(
    ['a', 'b', 'c'].map(async (name) => ({ name, peerUrl: `http://127.0.0.1:${await freePort()}` })),
  );
  const servers = await Promise.all(
    members.map(({ name, peerUrl }) =>
      startServer(
        createConfig({
          name,
          'data-dir': join(folder, name),
          'listen-client-urls': 'http://127.0.0.1:0',
          'listen-peer-urls': peerUrl,
          'initial-advertise-peer-urls': peerUrl,
          'initial-cluster': members.map((member) => `${member.name}=${member.peerUrl}`).join(),
        }),
      ),
    ),
  );
  for (const server of servers) onTestFinished(() => server.stop());
  const endpoints = servers.flatMap((server) => server.clientUrls);
  const options = { timeout: 60_000, connectTimeout: 60_000 };
  const [holder, waiter] = await Promise.all([connect(endpoints, options), connect(endpoints, options)]);
  for (const client of [holder, waiter]) onTestFinished(() => client.close());

  const first = await holder.mutex('job').acquire();
  await holder.kv.put('progress', 'half');

  const statuses = await Promise.all(
    servers.map((server) => callMember(server, MaintenanceDefinition.methods.status, {})),
  );
  const leaders = servers.filter((_, index) => statuses[index]?.leader === statuses[index]?.header?.memberId);
  expect(leaders).toHaveLength(1);
  await leaders[0]?.stop();

  expect(await waiter.mutex('job').tryAcquire()).toBeNull();
  expect((await waiter.kv.get('progress'))?.text()).toBe('half');
  await first.release();
  const second = await waiter.mutex('job').acquire();
  expect(second.token).toBeGreaterThan(first.token);
});
