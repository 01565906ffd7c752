/** `client.admin` against a real member in this process. */
import { createHash } from 'node:crypto';
import { buffer } from 'node:stream/consumers';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { type Client, connect, createAdmin } from '../../../client/index.ts';
import { createConfig } from '../../../server/config/config.ts';
import type { RunningServer } from '../../../server/host/running-server.ts';
import { startServer } from '../../../server/server.ts';
import { freePort } from '../../harness/ports.ts';

let server: RunningServer;
let client: Client;

beforeAll(async () => {
  const url = `http://127.0.0.1:${await freePort()}`;
  server = await startServer(
    createConfig({ 'data-dir': ':memory:', 'listen-client-urls': 'http://127.0.0.1:0', 'listen-peer-urls': url }),
  );
  client = await connect(server, { timeout: 60_000 });
});
afterAll(async () => {
  await client.close();
  await server.stop();
});

it('client.admin returns member IDs as hex strings, and status and events as plain objects', async () => {
  const { members, maintenance, diagnosis } = client.admin;
  const id = (await members.list({ consistency: 'linearizable' }))[0]?.id ?? '';
  const { revision } = await client.kv.put('key', 'value');
  expect(id).toMatch(/^[0-9a-f]{16}$/);
  expect(await maintenance.status()).toMatchObject({ leader: id, header: { memberId: id, revision } });
  expect(await diagnosis.inspect()).toMatchObject({ role: 'leader', leader: id, upMs: expect.any(Number) });
  expect(await diagnosis.events({ limit: 1 })).toMatchObject([{ wallTimeMs: expect.any(Number) }]);
  expect(await members.moveLeader(id)).toBe(false);
});

it('admin.maintenance hashes, defragments and backs up the store', async () => {
  const {
    maintenance,
    alarms,
    endpoints: [endpoint = ''],
  } = client.admin;
  const { revision } = await client.kv.put('key', 'other');
  const { hash } = await maintenance.hash(endpoint, { revision });
  await maintenance.defragment(endpoint);
  expect((await maintenance.hash(endpoint)).hash).toBe(hash);
  expect(await alarms.list()).toEqual([]);
  const { memberId } = (await maintenance.status()).header;
  expect(await alarms.disarm({ member: memberId, type: 'noSpace' })).toBe(false);
  const backup = maintenance.backup();
  const bytes = await buffer(backup);
  expect(backup.revision).toBe(revision);
  expect(createHash('sha256').update(bytes.subarray(0, -32)).digest()).toEqual(bytes.subarray(-32));
});

it('the admin client manages users and roles, and logs in once authentication is enabled', async () => {
  const admin = createAdmin(server.clientUrls, { auth: { user: 'root', password: 'secret' }, timeout: 60_000 });
  await admin.users.add('root', 'secret');
  await admin.users.grantRole('root', 'root');
  await admin.roles.add('billing');
  await admin.roles.grantPermission('billing', 'write', { prefix: 'a/' });
  await admin.auth.enable();
  await expect(client.admin.users.list()).rejects.toMatchObject({ code: 'INVALID_AUTH_TOKEN' });
  const [key, rangeEnd] = [new TextEncoder().encode('a/'), new TextEncoder().encode('a0')];
  expect(await admin.roles.permissions('billing')).toEqual([{ access: 'write', key, rangeEnd }]);
  await admin.roles.revokePermission('billing', { start: key, end: rangeEnd });
  expect(await admin.roles.permissions('billing')).toEqual([]);
  await admin.auth.disable();
  admin.close();
  await expect(admin.auth.status()).rejects.toMatchObject({ code: 'CLOSED' });
});
