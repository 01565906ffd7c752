import type { ServerConfig } from '../config/config.ts';
import type { ProbeServer } from '../http/probe-server.ts';
import type { Advisory } from '../lib/advisory.ts';
import type { Clock } from '../lib/clock.ts';
import type { HeapAccount } from '../lib/heap-account.ts';
import type { Logger } from '../lib/logger.ts';
import type { Random } from '../lib/random.ts';
import type { ConsoleTokens } from '../member/auth/console-tokens.ts';
import type { TransportTap } from '../member/diagnosis/transport-tap.ts';
import type { KvMember } from '../member/kv-member.ts';
import type { MetricsPage } from '../metrics/metrics-page.ts';
import type { RaftNode } from '../node/raft-node.ts';
import type { GrpcPeerTransport } from '../rpc/peer/peer-transport.ts';
import type { Stats } from '../stats/stats.ts';
import type { DiskCalls } from '../storage/disk-calls.ts';
import type { MemberStore } from '../storage/member-store.ts';
import type { PortCertificates } from './certificates.ts';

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
