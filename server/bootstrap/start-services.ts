/** Startup step 3: builds and starts the peer transport, the Raft node, the client server and the background tasks. */
import { ownVersion } from '../../common/platform/package-root.ts';
import type { ServerConfig } from '../config/config.ts';
import type { RunningServer } from '../host/running-server.ts';
import { systemClock } from '../lib/clock.ts';
import { systemRandom } from '../lib/system-random.ts';
import { TransportTap } from '../member/diagnosis/transport-tap.ts';
import type { InitialRoot } from '../member/auth/initial-root.ts';
import { MemberHealth } from '../member/health.ts';
import { KvMember } from '../member/kv-member.ts';
import { FirstElection } from '../membership/first-election.ts';
import { LearnerPromotion } from '../membership/learner-promotion.ts';
import { MissingMembers } from '../membership/missing-members.ts';
import { Peers } from '../membership/peers.ts';
import { ScaleDown } from '../membership/scale-down.ts';
import { termFloorAt } from '../node/options.ts';
import { RaftNode } from '../node/raft-node.ts';
import type { ClientServer } from '../rpc/client-server.ts';
import { PeerAddresses } from '../membership/peer-addresses.ts';
import { consoleUrlOf, openClientPort } from '../wiring/client-server.ts';
import { publishClientUrls } from '../wiring/client-urls.ts';
import { createDiagnosis } from '../wiring/diagnosis.ts';
import { createInitialRoot } from '../wiring/initial-root.ts';
import { type Maintenance, maintenanceOf } from '../wiring/maintenance.ts';
import type { NodeParts } from '../wiring/parts.ts';
import { createTokenSharing } from '../wiring/token-scheme.ts';
import { createWorkChecks } from '../wiring/work-checks.ts';
import { spaceAt } from './disk-usage.ts';
import { loadState, type MemberState } from './load-member.ts';
import type { OpenedStore } from './open-store.ts';
import type { SplitGuard } from './split-guard.ts';
import type { StartContext } from './start-context.ts';

export interface Services extends Pick<RunningServer, 'clientUrls' | 'peerUrls'>, Pick<Maintenance, 'tasksEnded'> {
  readonly node: RaftNode;
  readonly member: KvMember;
  readonly clients: ClientServer;
  /** Resolves when this member learns that it was removed from the cluster. */
  readonly removed: Promise<void>;
  /** The background tasks, in the order in which they start. A shutdown stops them first. */
  readonly tasks: readonly { start(): void; stop(): void }[];
  readonly scaleDown: ScaleDown;
  readonly missing: MissingMembers;
  readonly guard: SplitGuard;
  readonly health: MemberHealth;
  /** Keeps clients out until authentication is enabled. Set by `--initial-root-password-file`. */
  readonly gate: InitialRoot | undefined;
}

/** Builds the member's parts and binds its ports. The node and the background tasks wait for `startServices`. */
export async function buildServices(
  { store, engine, restartCheck }: OpenedStore,
  { loaded, machine, bootstrapDisks, guard }: MemberState,
  config: ServerConfig,
  context: StartContext,
): Promise<Services> {
  const { certificates, peerPort, readScale, stats, page, heap, diskCalls, clock, logger } = context;
  const { heartbeatMs, electionTimeoutMs: electionMs, quotaBackendBytes: quotaBytes } = config;
  const { clusterId, memberId } = loaded;
  const random = systemRandom();

  const peers = new Peers({
    identity: { clusterId, memberId },
    bootstrapDisks,
    guard,
    machine,
    store,
    config,
    certificates: certificates.peer,
    hints: await PeerAddresses.load(config, logger),
    stats: stats.peers,
    clock,
    logger,
  });
  const { transport, removed } = peers;
  peerPort.close();
  await transport.listen();

  const transportTap = new TransportTap(transport);
  const node = new RaftNode({
    store,
    loaded,
    machine,
    rebuild: () => loadState(store, heap),
    transport: transportTap,
    observer: page.observer,
    heap,
    clock,
    random,
    logger,
    options: {
      heartbeatMs,
      electionMs,
      snapshotCount: config.snapshotCount,
      snapshotCatchUpEntries: config.snapshotCatchupEntries,
      logBytesMax: heap.budget.logBytesMax,
      logEntriesMax: heap.budget.logEntriesMax,
      learnersMax: config.maxLearners,
      termFloor: termFloorAt(clock.wallTime()),
      checkInvariants: config.checkInvariants,
    },
  });
  heap.track(
    () => node.machine,
    () => node.isDeletingMany,
  );
  heap.expectCode(heap.budget.compiledBytes);
  const member = new KvMember(node, store, clock, clusterId, { removed, heap });
  peers.follow(node, member.admin);

  const restartProblem = () => restartCheck?.problem;
  const ofDisk = { store, engine, restartProblem, restartWarnings: () => restartCheck?.warnings ?? [] };
  const parts: NodeParts = { config, clusterId, ...ofDisk, guard, transport, transportTap, random, node, member };
  const maintenance = await maintenanceOf(context, parts, spaceAt);
  const { space, times, tasksEnded } = maintenance;
  let gate: InitialRoot | undefined;
  let health: MemberHealth | undefined;
  const failedChecks = async () => health?.failedChecks() ?? [];
  const diagnosis = createDiagnosis(context, parts, maintenance, () => gate?.isOpen === false, failedChecks);
  const build = { version: ownVersion(), node: process.versions.node, store: engine };
  const { work, outcomes, workSets } = createWorkChecks(context, parts, times, diagnosis);
  page.attach({ guard, node, member, space, times, work, ...ofDisk, transport, heartbeatMs, quotaBytes, build });
  const missing = new MissingMembers({ config, node, transport, member: member.admin, readScale, clock, logger });
  const tokenSharing = createTokenSharing(context, parts);
  let clients: ClientServer;
  try {
    gate = createInitialRoot(context, parts);
    health = new MemberHealth(node, systemClock, () => diskCalls.longestMs, gate, missing);
    clients = await openClientPort(context, parts, { diagnosis, work, outcomes, gate, tokenSharing });
  } catch (error) {
    await transport.stop();
    throw error;
  }

  const firstElection = new FirstElection({ node, transport, clock, random, heartbeatMs, electionMs });
  const promotions = new LearnerPromotion(node, member.admin, clock);
  const tasks = [stats.loopDelays, firstElection, promotions, ...maintenance.tasks, diagnosis, outcomes, workSets];
  tasks.push(tokenSharing);
  const scaleDown = new ScaleDown({ config, node, member: member.admin, readScale, clock, logger });
  const clientUrls = clients.addresses.map(({ url }) => url);
  const peerUrls = transport.listening.map(({ url }) => url);
  const urls = { clientUrls, peerUrls };
  return { node, member, clients, ...urls, removed, tasks, tasksEnded, scaleDown, gate, missing, guard, health };
}

export async function startServices(services: Services, config: ServerConfig, context: StartContext): Promise<void> {
  const { node, member, clients, clientUrls, peerUrls, tasks, scaleDown, gate, missing, guard } = services;
  const { probes, logger } = context;
  await node.start();
  guard.start(() => node.machine.members());
  gate?.start();
  for (const task of tasks) task.start();
  void member.recipes.ready();
  scaleDown.begin();
  missing.start();
  // Published URLs mark a cluster as no longer new, so they wait until the gate has classified the cluster.
  publishClientUrls(context, config, member.admin, clientUrls, gate?.decided);
  logger.info('serving', { clientUrls, peerUrls, metricsUrls: probes.urls, consoleUrl: consoleUrlOf(config, clients) });
}
