/**
 * Starts a real member with in-memory storage and the system clock behind a client port, for tests that need more than
 * a fake.
 */
import { Client, credentials } from '@grpc/grpc-js';
import { systemClock } from '../../../server/lib/clock.js';
import { endpointUrl } from '../../../server/lib/endpoint-url.js';
import { silentLogger } from '../../../server/lib/logger.js';
import { seededRandom } from '../../../server/lib/random.js';
import { NodeAuthMember } from '../../../server/member/auth/auth-member.js';
import { Tokens } from '../../../server/member/auth/tokens.js';
import { TransportTap } from '../../../server/member/diagnosis/transport-tap.js';
import { Stats } from '../../../server/stats/stats.js';
import { KvMember } from '../../../server/member/kv-member.js';
import { NodeGrantMember } from '../../../server/member/grant-member.js';
import { NodeLeaseMember } from '../../../server/member/lease-member.js';
import { RaftNode } from '../../../server/node/raft-node.js';
import { NodeSessionMember } from '../../../server/member/session-member.js';
import { rebuildState } from '../../../server/node/apply/rebuild.js';
import { type ClientServer, type ClientServerOptions, startClientServer } from '../../../server/rpc/client-server.js';
import { MemoryIdentityFile } from '../../../server/storage/data-dir/identity.js';
import { MemoryDisk } from '../../../server/storage/engine/memory-disk.js';
import { MemoryEngine } from '../../../server/storage/engine/memory-engine.js';
import { openMemberStore } from '../../../server/storage/open-member-store.js';
import { TEST_OPTIONS } from '../node/node-cluster.js';
import { plainDiagnosis } from '../../../testing/virtual/plain-diagnosis.js';
import { plainSecrets } from '../../../testing/virtual/plain-secrets.js';
import { openAuth } from './open-auth.js';
import { grpcServer } from './server-under-test.js';

export interface ServedMember {
  readonly kv: KvMember;
  readonly leases: NodeLeaseMember;
  readonly node: RaftNode;
  readonly server: ClientServer;
  readonly port: number;
  connect(): Client;
  close(): Promise<void>;
}

export interface ServedOptions extends Partial<ClientServerOptions> {
  /** The number of voters in the cluster, of which only this member runs. Default: 1. */
  readonly voters?: number;
  /** Makes this member a learner. None of the voters runs. */
  readonly isLearner?: boolean;
  /** Uses the real auth implementation, so that users can be added and enforced. Default: every call is allowed. */
  readonly hasUsers?: boolean;
}

const electionMs = 200;
const plainAuth = {
  secrets: plainSecrets,
  tokens: new Tokens({ secrets: plainSecrets, ttlMs: 300_000 }),
  logger: silentLogger,
};

export async function serveMember({
  voters = 1,
  isLearner = false,
  hasUsers = false,
  ...options
}: ServedOptions = {}): Promise<ServedMember> {
  const ids = Array.from({ length: voters }, (_, at) => BigInt(at + 1));
  const store = await openMemberStore({
    engine: new MemoryEngine(new MemoryDisk()),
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
    sendSnapshot: () => Promise.reject(new Error('nobody is there')),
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
  const stats = new Stats(systemClock);
  const kv = new KvMember(node, store, systemClock, 0xc1n, options.heap && { heap: options.heap });
  const leases = new NodeLeaseMember({
    node,
    clock: systemClock,
    random: seededRandom(3),
    clusterId: 0xc1n,
    electionMs,
  });
  const server = await startClientServer({
    member: kv,
    watches: kv,
    leases,
    sessions: new NodeSessionMember({ node, clock: systemClock, clusterId: 0xc1n, kv, leases }),
    grants: new NodeGrantMember({ node, clock: systemClock, clusterId: 0xc1n }),
    stats: stats.calls,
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
    auth: hasUsers ? new NodeAuthMember({ node, clock: systemClock, clusterId: 0xc1n, ...plainAuth }) : openAuth,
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
    ...options,
  });
  await node.start();
  if (voters === 1) await new Promise<void>((resolve) => node.onReadyChange((isReady) => isReady && resolve()));
  const port = server.addresses[0]?.port ?? 0;
  const clients: Client[] = [];
  return {
    kv,
    leases,
    node,
    server,
    port,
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
}
