import type { ServerConfig } from '../config/config.js';
import type { ProbeServer } from '../http/probe-server.js';
import type { Advisory } from '../lib/advisory.js';
import type { Clock } from '../lib/clock.js';
import type { HeapAccount } from '../lib/heap-account.js';
import type { Logger } from '../lib/logger.js';
import type { Random } from '../lib/random.js';
import type { ConsoleTokens } from '../member/auth/console-tokens.js';
import type { TransportTap } from '../member/diagnosis/transport-tap.js';
import type { KvMember } from '../member/kv-member.js';
import type { MetricsPage } from '../metrics/metrics-page.js';
import type { RaftNode } from '../node/raft-node.js';
import type { GrpcPeerTransport } from '../rpc/peer/peer-transport.js';
import type { Stats } from '../stats/stats.js';
import type { DiskCalls } from '../storage/disk-calls.js';
import type { MemberStore } from '../storage/member-store.js';
import type { PortCertificates } from './certificates.js';

/** The parts of a member that exist before its data directory is opened. */
export interface ProcessParts {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly certificates: PortCertificates;
  readonly probes: ProbeServer;
  readonly heap: HeapAccount;
  readonly stats: Stats;
  readonly page: MetricsPage;
  readonly tokens: ConsoleTokens;
  readonly diskCalls: DiskCalls;
}

/** The Raft node and the parts around it, on which maintenance, diagnosis and the client port are built. */
export interface NodeParts {
  readonly config: ServerConfig;
  readonly clusterId: bigint;
  readonly store: MemberStore;
  readonly engine: string;
  readonly guard: { warnings(): readonly string[]; advisories(): readonly Advisory[] };
  /** See `RestartCheck.problem`. */
  readonly restartProblem: () => string | undefined;
  readonly restartWarnings: () => readonly string[];
  readonly transport: GrpcPeerTransport;
  readonly transportTap: TransportTap;
  readonly random: Random;
  readonly node: RaftNode;
  readonly member: KvMember;
}
