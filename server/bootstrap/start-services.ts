/** Startup step 3: builds and starts the peer transport, the Raft node, the client server and the background tasks. */
import { ownVersion } from '#common/platform/package-root.js';
import type { ServerConfig } from '../config/config.js';
import type { RunningServer } from '../host/running-server.js';
import type { HeapAccount } from '../lib/heap-account.js';
import { systemRandom } from '../lib/system-random.js';
import { TransportTap } from '../member/diagnosis/transport-tap.js';
import type { InitialRoot } from '../member/auth/initial-root.js';
import { KvMember } from '../member/kv-member.js';
import { WorkMonitor } from '../member/work/work-monitor.js';
import { FirstElection } from '../membership/first-election.js';
import { LearnerPromotion } from '../membership/learner-promotion.js';
import { MissingMembers } from '../membership/missing-members.js';
import { Peers } from '../membership/peers.js';
import { ScaleDown } from '../membership/scale-down.js';
import type { NodeDeps } from '../node/node-deps.js';
import { RaftNode } from '../node/raft-node.js';
import type { ClientServer } from '../rpc/client-server.js';
import { PeerAddresses } from '../membership/peer-addresses.js';
import { consoleUrlOf, openClientPort } from '../wiring/client-server.js';
import { publishClientUrls } from '../wiring/client-urls.js';
import { createDiagnosis } from '../wiring/diagnosis.js';
import { createInitialRoot } from '../wiring/initial-root.js';
import { type Maintenance, maintenanceOf } from '../wiring/maintenance.js';
import { loadState, type MemberState } from './load-member.js';
import type { OpenedStore } from './open-store.js';
import type { SplitGuard } from './split-guard.js';
import type { StartContext } from './start-context.js';
import { spaceAt } from './wait-for-disk.js';

export interface Services extends Pick<RunningServer, 'clientUrls' | 'peerUrls'>, Pick<Maintenance, 'tasksEnded'> {
  readonly node: RaftNode;
  readonly clients: ClientServer;
  /** Resolves when this member learns that it was removed from the cluster. */
  readonly removed: Promise<void>;
  /** The background tasks, which a shutdown stops first. */
  readonly tasks: readonly { stop(): void }[];
  readonly scaleDown: ScaleDown;
  readonly missing: MissingMembers;
  readonly guard: SplitGuard;
  /** Keeps clients out of a new cluster until authentication is enabled. Set by `--initial-root-password-file`. */
  readonly gate: InitialRoot | undefined;
}

export async function startServices(
  opened: OpenedStore,
  state: MemberState,
  config: ServerConfig,
  context: StartContext,
): Promise<Services> {
  const { certificates, logger, probes, tokens, readScale, stats, page, heap, clock } = context;
  const random = systemRandom();
  const { store } = opened;
  const { loaded, machine, guard } = state;
  const { clusterId } = loaded;
  const peers = await openPeerPort(opened, state, config, context);
  const { transport } = peers;
  const transportTap = new TransportTap(transport);
  const deps = { store, loaded, machine, transport: transportTap, clock, random, logger, observer: page.observer };
  const node = nodeOf(deps, config, heap);
  heap.track(
    () => node.machine,
    () => node.isDeletingMany,
  );
  heap.expectCode(heap.budget.compiledBytes);
  const member = new KvMember(node, store, clock, clusterId, { removed: peers.removed, heap });
  peers.follow(node, member.admin);
  const { heartbeatMs, electionTimeoutMs: electionMs, quotaBackendBytes: quotaBytes } = config;
  const gauges = { heap, measureHeap: () => page.measureHeap(), spaceAt };
  const maintenance = await maintenanceOf({ ...gauges, node, store, member, clusterId, clock, random, logger }, config);
  const { space, times, tasksEnded } = maintenance;
  const diskCallMs = (): number => context.diskCalls.longestMs;
  const sources = { config, node, member, links: transport, transport: transportTap, clusterId, diskCallMs };
  let gate: InitialRoot | undefined;
  const isEnablingAuth = (): boolean => gate?.isOpen === false;
  const states = { space, times, guard, isEnablingAuth, lockWaiters: () => page.grants.lockWaiters };
  const diagnosis = createDiagnosis({ ...opened, ...context, ...sources, ...states });
  const build = { version: ownVersion(), node: process.versions.node, store: opened.engine };
  const work = new WorkMonitor({ node, recipes: member.recipes, times, clock });
  page.attach({ guard, node, member, space, times, work, store, transport, heartbeatMs, quotaBytes, build });
  let clients: ClientServer;
  try {
    gate = createInitialRoot(config, { node, clock, clusterId, logger });
    const deps = { node, clusterId, member, diagnosis, work, stats, tokens, certificates, probes, gate };
    const measured = { heap, grantStats: page.grants, peerReports: transport.reports };
    clients = await openClientPort({ ...deps, ...measured, clock, random, logger }, config);
  } catch (error) {
    await transport.stop();
    throw error;
  }
  await node.start();
  guard.start(() => node.machine.members());
  gate?.start();
  stats.loopDelays.start();
  const firstElection = new FirstElection({ node, transport, clock, random, heartbeatMs, electionMs });
  firstElection.start();
  const promotions = new LearnerPromotion(node, member.admin, clock);
  promotions.start();
  for (const task of maintenance.tasks) task.start();
  diagnosis.start();
  void member.recipes.ready();
  const scaleDown = new ScaleDown({ config, node, member: member.admin, readScale, clock, logger });
  scaleDown.begin();
  const missing = new MissingMembers({ config, node, transport, member: member.admin, readScale, clock, logger });
  missing.start();
  const clientUrls = clients.addresses.map(({ url }) => url);
  const peerUrls = transport.listening.map(({ url }) => url);
  const publishing = { admin: member.admin, certificates: certificates.client, boundUrls: clientUrls, logger };
  // Published URLs mark a cluster as no longer new, so they must wait for the gate.
  publishClientUrls(config, { ...publishing, after: gate?.opened });
  logger.info('serving', { clientUrls, peerUrls, metricsUrls: probes.urls, consoleUrl: consoleUrlOf(config, clients) });
  const tasks = [guard, firstElection, promotions, missing, ...maintenance.tasks, diagnosis, stats.loopDelays];
  const { removed } = peers;
  return { node, clients, clientUrls, peerUrls, removed, tasks, tasksEnded, scaleDown, gate, missing, guard };
}

async function openPeerPort(
  { store }: OpenedStore,
  { loaded, ...state }: MemberState,
  config: ServerConfig,
  { certificates, peerPort, stats, clock, logger }: StartContext,
): Promise<Peers> {
  const links = {
    certificates: certificates.peer,
    hints: await PeerAddresses.load(config, logger),
    stats: stats.peers,
  };
  const peers = new Peers({ ...state, ...links, identity: loaded, store, config, clock, logger });
  peerPort.close();
  await peers.transport.listen();
  return peers;
}

function nodeOf(deps: Omit<NodeDeps, 'rebuild' | 'options'>, config: ServerConfig, heap: HeapAccount): RaftNode {
  return new RaftNode({
    ...deps,
    heap,
    rebuild: () => loadState(deps.store, heap),
    options: {
      heartbeatMs: config.heartbeatMs,
      electionMs: config.electionTimeoutMs,
      snapshotCount: config.snapshotCount,
      snapshotCatchUpEntries: config.snapshotCatchupEntries,
      logBytesMax: heap.budget.logBytesMax,
      logEntriesMax: heap.budget.logEntriesMax,
      learnersMax: config.maxLearners,
      checkInvariants: config.checkInvariants,
    },
  });
}
