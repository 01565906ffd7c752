/**
 * The in-process member fixture: a real member with in-memory storage and the system clock, which serves gRPC and HTTP
 * on a free loopback port. To script a member's results instead, use `TestServer` in test-server.ts.
 */
import { type IncomingHttpHeaders, type IncomingMessage, request } from 'node:http';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { Client, credentials } from '@grpc/grpc-js';
import { onTestFinished } from 'vitest';
import { ClientHttp } from '../../../server/http/client-http.ts';
import { OriginCheck, type OriginCheckOptions } from '../../../server/http/origin-check.ts';
import { ProbeServer } from '../../../server/http/probe-server.ts';
import { HeapAccount } from '../../../server/lib/heap-account.ts';
import { systemClock } from '../../../server/lib/clock.ts';
import { endpointUrl } from '../../../server/lib/endpoint-url.ts';
import { silentLogger } from '../../../server/lib/logger.ts';
import { seededRandom } from '../../../server/lib/random.ts';
import { Tokens } from '../../../server/member/auth/tokens.ts';
import { TransportTap } from '../../../server/member/diagnosis/transport-tap.ts';
import { Stats } from '../../../server/stats/stats.ts';
import type { GrantMember } from '../../../server/member/grant-member.ts';
import { KvMember } from '../../../server/member/kv-member.ts';
import type { NodeLeaseMember } from '../../../server/member/lease-member.ts';
import { RaftNode } from '../../../server/node/raft-node.ts';
import { createMemberServices } from '../../../server/member/member-services.ts';
import { rebuildState } from '../../../server/node/apply/rebuild.ts';
import { type ClientServer, type ClientServerOptions, startClientServer } from '../../../server/rpc/client-server.ts';
import { MemoryIdentityFile } from '../../../server/storage/data-dir/identity.ts';
import { openMemberStore } from '../../../server/storage/open-member-store.ts';
import { TEST_OPTIONS } from '../node/node-cluster.ts';
import { plainDiagnosis } from '../../../testing/virtual/plain-diagnosis.ts';
import { plainSecrets } from '../../../testing/virtual/plain-secrets.ts';
import { openAuth } from './open-auth.ts';
import { CrashDisk } from '../storage/crash-disk.ts';
import { grpcServer } from './server-under-test.ts';

export interface HttpRequest {
  /** Default: GET. */
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | Buffer;
}

export interface HttpResponse {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: string;
}

export interface ServedMember {
  /** Reads and writes keys without the network. */
  readonly kv: KvMember;
  readonly leases: NodeLeaseMember;
  readonly grants: GrantMember;
  readonly node: RaftNode;
  readonly server: ClientServer;
  readonly port: number;
  /** `http://127.0.0.1:PORT`. The SDK's `connect` accepts it too. */
  readonly url: string;
  /** Opens a grpc-js client with its own connection, which closes with the member. See `callOn` for typed calls. */
  connect(): Client;
  /** Sends an HTTP/1.1 request. Unlike `fetch`, it allows every header, including Host. */
  http(path: string, request?: HttpRequest): Promise<HttpResponse>;
  /** Writes the chunks one by one to a new TCP connection, and returns all that the server sends until it closes. */
  raw(...chunks: readonly string[]): Promise<string>;
  /** Stops the member before the automatic cleanup does. */
  close(): Promise<void>;
}

export interface ServedOptions extends Partial<ClientServerOptions> {
  /** The number of voters in the cluster, of which only this member runs. Default: 1. */
  readonly voters?: number;
  /** Makes this member a learner. None of the voters runs. */
  readonly isLearner?: boolean;
  /** Uses the real auth implementation, so that users can be added and enforced. Default: every call is allowed. */
  readonly hasUsers?: boolean;
  /** The allowlists of `--cors` and `--host-whitelist`. Default: empty. */
  readonly originCheck?: OriginCheckOptions;
}

const electionMs = 200;

/**
 * Starts a member, and stops it when the current test has finished. A single voter is the leader when this resolves.
 *
 * @param registerCleanup The default works in a test and in `beforeEach`. To share a member between tests, call this
 * function at the top level of a file or suite with `afterAll`. A concurrent test passes its context's `onTestFinished`.
 * @example
 * const member = await serveMember();
 * await member.http('/kv/a', { method: 'PUT', body: '1' });
 * const status = await callOn(member.connect(), MaintenanceDefinition, MaintenanceDefinition.methods.status, {});
 */
export async function serveMember(
  options: ServedOptions = {},
  registerCleanup: (cleanup: () => Promise<void>) => void = onTestFinished,
): Promise<ServedMember> {
  const { kv, leases, grants, node, server } = await startMember(options);
  const port = server.addresses[0]?.port ?? 0;
  const clients: Client[] = [];
  const url = `http://127.0.0.1:${port}`;
  const member: ServedMember = {
    kv,
    leases,
    grants,
    node,
    server,
    port,
    url,
    http: (path, init) => sendHttp(url + path, init),
    raw: (...chunks) => sendRaw(port, chunks),
    connect() {
      const client = new Client(`127.0.0.1:${port}`, credentials.createInsecure(), {
        'grpc.max_receive_message_length': -1,
        'grpc.max_send_message_length': -1,
        'grpc.use_local_subchannel_pool': 1,
      });
      clients.push(client);
      return client;
    },
    async close() {
      for (const client of clients) client.close();
      await server.stop(100);
      await node.stop();
    },
  };
  registerCleanup(() => member.close());
  return member;
}

async function startMember({
  voters = 1,
  isLearner = false,
  hasUsers = false,
  originCheck = { origins: [], hosts: [] },
  ...options
}: ServedOptions) {
  const { node, store, transport } = await createNode(voters, isLearner);
  const stats = new Stats(systemClock);
  const kv = new KvMember(node, store, systemClock, 0xc1n, options.heap && { heap: options.heap });
  const { leases, sessions, grants, auth } = createMemberServices({
    node,
    kv,
    secrets: plainSecrets,
    tokens: new Tokens({ secrets: plainSecrets, ttlMs: 300_000 }),
    logger: silentLogger,
    clock: systemClock,
    random: seededRandom(3),
    clusterId: 0xc1n,
    electionMs,
  });
  const server = await startClientServer({
    member: kv,
    watches: kv,
    keyspace: kv.keyspace,
    leases,
    sessions,
    grants,
    stats: stats.calls,
    clients: node.clients,
    diagnosis: plainDiagnosis({
      node,
      store,
      kv,
      transport,
      stats,
      clock: systemClock,
      clusterId: 0xc1n,
      electionMs,
    }),
    auth: hasUsers ? auth : openAuth,
    clock: systemClock,
    random: seededRandom(2),
    logger: silentLogger,
    listen: [endpointUrl('127.0.0.1', 0)],
    maxRequestBytes: 1_572_864,
    maxTxnOps: 128,
    grpcServer,
    enableReflection: false,
    electionMs,
    watchProgressIntervalMs: 600_000,
    plainHttp: (services) =>
      new ClientHttp({
        heap: options.heap ?? new HeapAccount(),
        routes: new ProbeServer(() => 0).routes,
        originCheck: new OriginCheck(originCheck),
        ...services,
        messageBytesMax: 2_097_152,
        clock: systemClock,
        logger: options.logger ?? silentLogger,
      }),
    ...options,
  });
  await node.start();
  if (voters === 1) await new Promise<void>((resolve) => node.health.onReadyChange((isReady) => isReady && resolve()));
  return { kv, leases, grants, node, server };
}

async function createNode(voters: number, isLearner: boolean) {
  const ids = Array.from({ length: voters }, (_, at) => BigInt(at + 1));
  const store = await openMemberStore({
    ...new CrashDisk().mount(),
    identityFile: new MemoryIdentityFile(),
    identity: { clusterId: 0xc1n, memberId: 1n },
    bootstrap: {
      conf: isLearner ? { voters: ids.slice(1), learners: [1n] } : { voters: ids, learners: [] },
      members: ids.map((id) => ({ id, name: `m${id}`, peerUrls: [], clientUrls: [] })),
    },
  });
  const transport = new TransportTap({
    start: async () => undefined,
    send: () => undefined,
    levelOf: () => undefined,
    sendSnapshot: () => Promise.reject(new Error('this member has no peers')),
    stop: async () => undefined,
  });
  const node = new RaftNode({
    store,
    loaded: await store.load(),
    machine: await rebuildState(store),
    rebuild: () => rebuildState(store),
    transport,
    clock: systemClock,
    random: seededRandom(1),
    logger: silentLogger,
    options: { ...TEST_OPTIONS, heartbeatMs: 20, electionMs, checkInvariants: false },
  });
  return { node, store, transport };
}

async function sendHttp(url: string, { method = 'GET', headers = {}, body }: HttpRequest = {}): Promise<HttpResponse> {
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    request(url, { method, headers, agent: false }, resolve).on('error', reject).end(body);
  });
  return { status: response.statusCode ?? 0, headers: response.headers, body: await text(response) };
}

async function sendRaw(port: number, chunks: readonly string[]): Promise<string> {
  const socket = connect(port, '127.0.0.1').setNoDelay(true);
  const response = text(socket);
  for (const chunk of chunks) {
    await new Promise((resolve) => socket.write(chunk, resolve));
    // Yield, so that the chunks arrive separately.
    await new Promise((resolve) => setImmediate(resolve));
  }
  return response;
}
