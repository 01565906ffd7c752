/** Tests how connected clients react when the cluster restarts with empty disks. */
import { channel } from 'node:diagnostics_channel';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import {
  type Client,
  connect,
  type ConnectOptions,
  revision,
  type Status,
  type WatchBatch,
} from '../../../../client/index.ts';
import { silentLogger } from '../../../../client/lib/logger.ts';
import { type InProcessMember, MemoryTransport } from '../../../../client/transport/memory-transport.ts';
import { type RunningServer, startServer } from '../../../../server/index.ts';
import { encodeMessage } from '../../../../server/rpc/framing/codec.ts';
import type { UnaryMethod } from '../../../../server/rpc/call/unary-calls.ts';
import { AuthDefinition } from '../../../../proto/gen/etcd/auth.ts';
import { Permission_Type } from '../../../../proto/gen/etcd/permission.ts';

const KEYS = 5;

describe('a client whose cluster is replaced by an empty one', () => {
  let server: RunningServer;
  const clients: Client[] = [];
  const warnings: string[] = [];
  const inProcess: InProcessMember = {
    unary: (...call) => server.inProcess.unary(...call),
    stream: (...call) => server.inProcess.stream(...call),
  };

  async function connected(options: ConnectOptions = {}): Promise<Client> {
    const logger = { ...silentLogger, warn: (text: string): void => void warnings.push(text) };
    const transport = new MemoryTransport(new Map([['m:1', inProcess]]));
    const client = await connect('m:1', { ...options, transport, logger });
    clients.push(client);
    return client;
  }

  async function replaceWith(replacement: RunningServer): Promise<void> {
    const old = server;
    server = replacement;
    await old.stop();
  }

  beforeEach(async () => {
    server = await startServer({ dataDir: ':memory:' });
  });
  afterEach(async () => {
    for (const client of clients.splice(0)) await client.close();
    warnings.length = 0;
    await server.stop();
  });

  it('gets the values of the new cluster with a lock, and runs once again', async () => {
    const client = await connected();
    const stock = () => client.mutex('m').run((lock) => lock.entry('stock')?.text(), { read: ['stock'] });
    await client.kv.put('stock', 'old');
    expect([await stock(), await client.once('k', () => 'old')]).toEqual(['old', 'old']);
    await replaceWith(await startServer({ dataDir: ':memory:' }));
    await (await connected()).kv.put('stock', 'new');
    expect([await stock(), await client.once('k', () => 'new')]).toEqual(['new', 'new']);
  });

  it('restarts its watches, reads from the new cluster, and reports the event historyReplaced', async () => {
    const client = await connected();
    for (let count = 0; count < KEYS; count += 1) await client.kv.put(`old/${count}`, '1');
    const published: unknown[] = [];
    const listen = (change: unknown): void => void published.push(change);
    channel('quorate:history').subscribe(listen);
    const statuses = client.status();
    const changes = client.watch({ prefix: '' })[Symbol.asyncIterator]();
    const state = client.watch({ prefix: '' }, { initial: true })[Symbol.asyncIterator]();
    expect(await kinds(changes, 'synced')).toEqual(['synced']);
    expect(await kinds(state, 'synced')).toEqual(['initial', 'synced']);

    await replaceWith(await startServer({ dataDir: ':memory:' }));
    expect(await client.kv.get('old/1', { consistency: 'session' })).toBeNull();
    expect(await kinds(changes, 'resync')).toEqual(['resync']);
    expect(await kinds(state, 'synced')).toEqual(['resync', 'synced']);
    await client.kv.put('new', '1');
    expect(await kinds(changes, 'events')).toEqual(['events']);
    expect(await kinds(state, 'events')).toEqual(['events']);

    const change = { kind: 'historyReplaced', revision: 1, seenRevision: KEYS + 1 };
    expect(await next(statuses, 'historyReplaced')).toEqual(change);
    expect(published).toEqual([change]);
    expect(warnings.filter((text) => text.includes('history was replaced'))).toHaveLength(1);
    channel('quorate:history').unsubscribe(listen);
  });

  it('restarts a watch on a future revision at the current revision, unless the watch sets allowFuture', async () => {
    const client = await connected();
    const waiting = client
      .watch('k', { from: revision(4), allowFuture: true })
      [Symbol.asyncIterator]()
      .next();
    const upToDate = client
      .watch('k', { from: revision(2) })
      [Symbol.asyncIterator]()
      .next();
    const resumed = client.watch('k', { from: revision(3) })[Symbol.asyncIterator]();
    expect((await resumed.next()).value).toEqual({ kind: 'resync', revision: 2 });
    await client.kv.put('k', '2');
    expect((await resumed.next()).value).toMatchObject({ kind: 'events', revision: 2 });
    expect((await upToDate).value).toMatchObject({ kind: 'events', revision: 2 });
    for (const value of ['3', '4']) await client.kv.put('k', value);
    expect((await waiting).value).toMatchObject({ kind: 'events', revision: 4 });
    expect(warnings).toEqual([expect.stringContaining('from revision 3, but the newest revision of the cluster is 1')]);
  });

  it("does not resume another client's session that has the same session ID", async () => {
    const client = await connected();
    await client.kv.put('a', 'old');
    const replacement = await startServer({ dataDir: ':memory:' });
    // This client gets the session ID that the first client had in the old cluster.
    const other = await connect(replacement);
    clients.push(other);
    await other.kv.put('a', 'new');
    await replaceWith(replacement);
    await client.kv.get('a');
    for (let count = 0; count < KEYS; count += 1) {
      await client.kv.put(`one/${count}`, '1');
      await other.kv.put(`two/${count}`, '1');
    }
    expect(await client.kv.count({ prefix: '' })).toBe(1 + 2 * KEYS);
  });

  it('detects the replacement even if its user may read only one prefix', async () => {
    await addUser('alice', server);
    const client = await connected({ auth: { user: 'alice', password: 'secret' } });
    for (let count = 0; count < KEYS; count += 1) await client.kv.put(`a/${count}`, '1');
    const changes = client.watch({ prefix: 'a/' })[Symbol.asyncIterator]();
    expect(await kinds(changes, 'synced')).toEqual(['synced']);

    const replacement = await startServer({ dataDir: ':memory:' });
    await addUser('alice', replacement);
    await replaceWith(replacement);
    expect(await client.kv.get('a/1', { consistency: 'session' })).toBeNull();
    expect(await kinds(changes, 'resync')).toEqual(['resync']);
    await client.kv.put('a/1', '1');
    expect(await kinds(changes, 'events')).toEqual(['events']);
  });
});

/** Enables authentication, with a user who has access to the keys that start with "a". */
async function addUser(name: string, { inProcess }: RunningServer): Promise<void> {
  const call = <Request>(method: UnaryMethod<Request, unknown>, request: Request): Promise<void> =>
    new Promise((resolve, reject) => {
      const bytes = encodeMessage(method.requestType, request);
      inProcess.unary(
        `/${AuthDefinition.fullName}/${method.name}`,
        bytes,
        { metadata: {}, timeoutMs: 5_000 },
        (status) => (status.name === 'OK' ? resolve() : reject(new Error(status.text))),
      );
    });
  const { userAdd, userGrantRole, roleAdd, roleGrantPermission, authEnable } = AuthDefinition.methods;
  for (const user of ['root', name]) {
    await call(userAdd, { name: user, password: 'secret', options: undefined, hashedPassword: '' });
  }
  await call(userGrantRole, { user: 'root', role: 'root' });
  await call(roleAdd, { name: 'as' });
  const perm = { permType: Permission_Type.READWRITE, key: Buffer.from('a'), rangeEnd: Buffer.from('b') };
  await call(roleGrantPermission, { name: 'as', perm });
  await call(userGrantRole, { user: name, role: 'as' });
  await call(authEnable, {});
}

/** Returns the kinds of the watch's batches, up to the first batch of kind `last`. */
async function kinds(watch: AsyncIterator<WatchBatch>, last: WatchBatch['kind']): Promise<readonly string[]> {
  const seen: string[] = [];
  while (seen.at(-1) !== last) {
    const { value } = await watch.next();
    seen.push(value.kind);
  }
  return seen;
}

async function next(statuses: AsyncIterator<Status>, kind: Status['kind']): Promise<Status> {
  for (;;) {
    const { value } = await statuses.next();
    if (value.kind === kind) return value;
  }
}
