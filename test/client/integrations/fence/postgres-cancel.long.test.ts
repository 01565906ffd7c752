/** Tests the cancel request on each kind of connection to PostgreSQL. */
import { once } from 'node:events';
import { chownSync, statSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { dirname, join } from 'node:path';
import { Client, type ClientConfig, Connection } from 'pg';
import { beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { cancelStatement } from '../../../../client/integrations/fence/postgres-cancel.ts';
import { Authority } from '../../../harness/certificates.ts';
import { requireDatabase, useDatabase } from './databases.ts';
import { openPool } from './postgres-register.ts';

const PATIENT = { timeout: 30_000 };

describe.skipIf(!requireDatabase('postgres', 'pgbouncer'))('cancelStatement', () => {
  const port = useDatabase('postgres');
  const bouncer = useDatabase('pgbouncer', port);
  let ca = '';
  let socketFolder = '';
  const open = async (config: ClientConfig = {}): Promise<Client> => {
    const client = new Client({ host: '127.0.0.1', port: port(), user: 'app', database: 'postgres', ...config });
    await client.connect();
    onTestFinished(() => client.end());
    return client;
  };

  beforeAll(async () => {
    const admin = openPool(port());
    const folder: string = (await admin.query('SHOW data_directory')).rows[0].data_directory;
    socketFolder = dirname(folder);
    const authority = new Authority();
    ca = authority.cert;
    const { cert, key } = authority.issue('postgres');
    const { uid, gid } = statSync(folder);
    for (const [file, text] of Object.entries({ 'server.crt': cert, 'server.key': key })) {
      writeFileSync(join(folder, file), text, { mode: 0o600 });
      chownSync(join(folder, file), uid, gid);
    }
    for (const statement of ['CREATE ROLE app LOGIN', 'ALTER SYSTEM SET ssl = on', 'SELECT pg_reload_conf()'])
      await admin.query(statement);
    await vi.waitUntil(async () => (await admin.query('SHOW ssl')).rows[0].ssl === 'on', PATIENT);
    await admin.end();
  });

  it.each<[string, () => ClientConfig]>([
    ['TCP', () => ({})],
    ['TLS', () => ({ ssl: { ca } })],
    ['a Unix socket', () => ({ host: socketFolder })],
    ['PgBouncer', () => ({ port: bouncer() })],
  ])('ends the running statement and no later one over %s', async (_kind, configOf) => {
    const [client, observer] = [await open(configOf()), await open()];
    const sleeping = client.query('SELECT pg_sleep(600)').catch((error: unknown) => error);
    const sleepers = "SELECT FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
    await expect.poll(async () => (await observer.query(sleepers)).rowCount, PATIENT).toBe(1);
    expect(await cancelStatement(client)).toBe(true);
    expect(await sleeping).toMatchObject({ code: '57014' });
    expect(await cancelStatement(client)).toBe(true);
    expect((await client.query('SELECT pg_sleep(0.05)')).rowCount).toBe(1);
  });

  it('rejects if the server does not confirm the request, and returns false if it refuses the connection', async () => {
    const sockets: Socket[] = [];
    const server = createServer((socket) => sockets.push(socket)).listen(0, '127.0.0.1');
    await once(server, 'listening');
    const silentPort = (server.address() as AddressInfo).port;
    const connection = Object.assign(new Connection(), { stream: { remotePort: silentPort } });
    const session = { host: '127.0.0.1', port: silentPort, processID: 1, secretKey: 1, connection };
    await expect(cancelStatement(session)).rejects.toThrow('has not confirmed');
    for (const socket of sockets) socket.destroy();
    await once(server.close(), 'close');
    expect(await cancelStatement(session)).toBe(false);
  });
});
