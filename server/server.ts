/**
 * The composition root: builds every part of a member by constructor, starts them inside out and stops them outside
 * in. It decides nothing that a part could decide, and nothing imports it but main.ts and index.ts.
 */
import { resolveSrv } from 'node:dns/promises';
import { getHeapStatistics } from 'node:v8';
import { beginningOf } from './bootstrap/bootstrap.js';
import { openClientDoor } from './wiring/client-server.js';
import { Departure } from './membership/scale-down.js';
import { diagnosisOf } from './wiring/diagnosis.js';
import { ConfigError, createConfig, type ServerConfig } from './config/config.js';
import { companyOf } from './bootstrap/live-peers.js';
import { checkDependencies, checkServerConfig } from './config/embedded-options.js';
import { DiskSpace, spaceAt } from './bootstrap/wait-for-disk.js';
import type { DiscoveryParts, ResolveSrv } from './bootstrap/dns-discovery.js';
import type { JoinParts } from './bootstrap/join.js';
import { checkEtcdData } from './bootstrap/etcd-data.js';
import type { ExitReason } from './host/exit-codes.js';
import { reasonOf, startFailure } from './wiring/exit-mapping.js';
import { freshState } from './bootstrap/resync-state.js';
import { HttpDoor } from './http/probe-server.js';
import { assert } from './lib/assert.js';
import { type Clock, systemClock } from './lib/clock.js';
import { createDeferred } from './lib/deferred.js';
import { type Logger, silentLogger } from './lib/logger.js';
import { systemRandom } from './lib/system-random.js';
import { FirstElection } from './membership/first-election.js';
import { KvMember } from './member/kv-member.js';
import { apiAccess, type ReadScale, scaleReader } from './membership/stateful-set.js';
import { Peers } from './membership/peers.js';
import { OverheardTransport } from './member/diagnosis/transport-tap.js';
import { Measures } from './stats/stats.js';
import { MetricsPage } from './metrics/metrics-page.js';
import { openCertificates, type PortCertificates } from './wiring/certificates.js';
import { MemberHealth } from './member/health.js';
import { AutoCompaction } from './member/maintenance/auto-compaction.js';
import { SpaceAlarm, type SpaceAlarmParts } from './member/maintenance/space-alarm.js';
import { Promotions } from './membership/learner-promotion.js';
import { Tidying } from './member/maintenance/auto-defrag.js';
import type { TokenScheme } from './member/auth/tokens.js';
import type { Fatal } from './node/fatal.js';
import { LIMITS } from './node/limits.js';
import type { NodeParts } from './node/node-parts.js';
import { RaftNode } from './node/raft-node.js';
import { rebuildState } from './node/apply/rebuild.js';
import { CloseLog } from './rpc/listener/close-log.js';
import type { ClientServer } from './rpc/client-server.js';
import type { RunningServer } from './run.js';
import { chooseEngine, createEngine, thisHost } from './storage/choose-engine.js';
import { openDataDirectory } from './storage/data-dir/data-directory.js';
import { DiskCalls } from './storage/disk-calls.js';
import type { Engine } from './storage/engine/engine.js';
import type { StateHost } from './storage/etcd-snapshot/backup.js';
import { FileCheck } from './storage/scrubber.js';
import { type IdentityFile, MemoryIdentityFile, readIdentity } from './storage/data-dir/identity.js';
import { MemoryDisk } from './storage/engine/memory-disk.js';
import { MemoryEngine } from './storage/engine/memory-engine.js';
import { isReplaced } from './bootstrap/replace-corrupt-member.js';
import { survivorOf } from './bootstrap/force-new-cluster.js';
import type { MemberStore } from './storage/member-store.js';
import { openMemberStore } from './storage/open-member-store.js';
import { openThreadedBackup } from './backup/open-backup.js';
import { tokenSchemeOf } from './wiring/token-scheme.js';
import { ownVersion } from './host/version.js';
import type { Patience } from './bootstrap/startup-wait.js';
import { watchLimitsWithin } from './watch/watch-limits.js';

export interface ServerDependencies {
  /** Default: silent. */
  readonly logger?: Logger;
  /** Ends a start that waits for other members: it rejects with the reason `stopped`. */
  readonly signal?: AbortSignal;
  /** How many pods the StatefulSet is to have, for a member that leaves with its pod. Default: the API server of Kubernetes says it. */
  readonly readScale?: ReadScale;
  /** Where the records of `discovery-srv` are looked up. Default: the DNS of this machine. */
  readonly resolveSrv?: ResolveSrv;
  /** What passes for time, for a member in memory: a TestClock. */
  readonly clock?: Clock;
}

/** What requests in flight get to finish before they are cut, within the 5 s that a stop may take. */
const CLIENT_GRACE_MS = 1_500;
const NO_CLOCK = "clock: only a member in memory takes one, with the data directory ':memory:'";

/** A member alone, for tests of programs that use one: everything is in memory, and nothing listens. */
export interface MemoryServer {
  readonly dataDir: ':memory:';
}

/** Nobody is there to vote or to be heard from: such a member may be quick to lead. */
const MEMORY_OPTIONS = { 'data-dir': ':memory:', 'heartbeat-interval': 20, 'election-timeout': 200 } as const;
/** Each heartbeat is work, and a test may have hours pass. */
const TEST_TIME_OPTIONS = { ...MEMORY_OPTIONS, 'heartbeat-interval': 200, 'election-timeout': 1_000 } as const;

/**
 * Starts one member. Rejects with ConfigError for options that make no sense, and with FatalError, whose reason says what
 * kept it from starting; nothing is left behind. With the data directory `:memory:` its disk ends with it.
 */
export async function startServer(
  given: ServerConfig | MemoryServer,
  dependencies: ServerDependencies = {},
): Promise<RunningServer> {
  checkDependencies(dependencies);
  const logger = dependencies.logger ?? silentLogger;
  const { clock = systemClock } = dependencies;
  const config = isMemoryServer(given)
    ? memoryConfig(clock === systemClock ? MEMORY_OPTIONS : TEST_TIME_OPTIONS)
    : given;
  checkServerConfig(config);
  if (clock !== systemClock && config.dataDir !== ':memory:') throw new ConfigError([NO_CLOCK]);
  const { name, dataDir } = config;
  checkEtcdData(config, logger);
  const tokens = await tokenSchemeOf(config);
  logger.info('starting', { version: ownVersion(), name, dataDir });
  const measures = new Measures(systemClock);
  const diskCalls = new DiskCalls(systemClock, (ms, isSynced) => measures.wrote(ms, isSynced));
  const certificates = await openCertificates(config, logger).catch((error: unknown) => {
    throw startFailure(error);
  });
  const probes = new HttpDoor(() => diskCalls.longestMs, certificates.client, new CloseLog(systemClock, logger));
  const writtenBytes = (): number => diskCalls.writtenBytes;
  const page = new MetricsPage({ measures, writtenBytes, certificates, clock: systemClock, logger });
  probes.routes.add('/metrics', () => page.answer());
  try {
    // Before the disk is read, and before others are waited for: both may take longer than a probe has patience.
    await probes.listen(config.listenMetricsUrls);
    const patience = { logger, signal: dependencies.signal };
    const space = new DiskSpace(dataDir, patience);
    const parts = {
      ...patience,
      resolveSrv: dependencies.resolveSrv ?? resolveSrv,
      certificates: certificates.peer,
      clock,
    };
    const begin = async (): Promise<RunningServer> => {
      const opened = await space.opening(() => openStore(config, parts, diskCalls, measures, space));
      try {
        if (dataDir !== ':memory:') await space.enough();
        return await startOn(opened, config, {
          ...patience,
          certificates,
          probes,
          measures,
          page,
          tokens,
          readScale: dependencies.readScale ?? readScaleOf(config),
          clock,
          diskCallMs: () => diskCalls.longestMs,
        });
      } catch (error) {
        await opened.store.close();
        throw error;
      }
    };
    return await begin().catch(async (error: unknown) => {
      if (await isReplaced(error, config, parts)) return begin();
      throw error;
    });
  } catch (error) {
    certificates.close();
    page.stop();
    await probes.close();
    throw startFailure(error);
  }
}

function readScaleOf({ name }: ServerConfig): ReadScale {
  return scaleReader(name, apiAccess(process.env));
}

function isMemoryServer(given: ServerConfig | MemoryServer): given is MemoryServer {
  return Object.entries(given ?? {}).join() === 'dataDir,:memory:';
}

function memoryConfig(options: typeof MEMORY_OPTIONS | typeof TEST_TIME_OPTIONS): ServerConfig {
  return { ...createConfig(options), listenClientUrls: [], listenPeerUrls: [] };
}

interface OpenedStore {
  readonly store: MemberStore;
  readonly engine: string;
  readonly identityFile: IdentityFile;
  /** Resolves with what a read finds damaged, or never. */
  readonly damage: Promise<Error>;
}

interface OpeningParts extends DiscoveryParts, JoinParts {
  readonly clock: Clock;
}

async function openStore(
  config: ServerConfig,
  parts: OpeningParts,
  calls: DiskCalls,
  measures: Measures,
  space: DiskSpace,
): Promise<OpenedStore> {
  const disk = config.dataDir === ':memory:' ? memoryDisk(parts.clock) : await openDisk(config, parts.logger, calls);
  const { identity, bootstrap } = await beginningOf(config, disk.engine.name, disk.identityFile, parts);
  const damage = createDeferred<Error>();
  const host: StateHost = {
    pause: otherWork,
    damageFound: damage.resolve,
    snapshotOpened: () => measures.snapshotOpened(),
    openBackup: (source) => openThreadedBackup(source, parts.logger, damage.resolve),
    ...(config.dataDir !== ':memory:' && { roomForSnapshot: (writtenBytes) => space.enoughForState(writtenBytes) }),
  };
  const store = await openMemberStore({ ...disk, identity, name: config.name, bootstrap, ...host });
  return { store, engine: disk.engine.name, identityFile: disk.identityFile, damage: damage.promise };
}

/** Resolves after what is queued already. */
function otherWork(): Promise<void> {
  return new Promise((resolve) => systemClock.defer(resolve));
}

interface OpenedDisk {
  readonly engine: Engine;
  readonly identityFile: IdentityFile;
}

/** A disk that answers at once would keep the loop to itself as long as somebody writes again after each answer. */
function memoryDisk(clock: Clock): OpenedDisk {
  return {
    engine: new MemoryEngine(new MemoryDisk({ beforeWrite: () => new Promise((resolve) => clock.defer(resolve)) })),
    identityFile: new MemoryIdentityFile(),
  };
}

async function openDisk(config: ServerConfig, logger: Logger, calls: DiskCalls): Promise<OpenedDisk> {
  const directory = await calls.watch(openDataDirectory(config.dataDir));
  const made = await readIdentity(directory.identityFile);
  const { engine, reason } = chooseEngine(config.storageEngine, made?.engine, thisHost());
  logger.info('storage engine', { engine, reason });
  const { identityFile: file } = directory;
  const identityFile: IdentityFile = { read: () => file.read(), write: (text) => calls.watch(file.write(text)) };
  return { engine: createEngine(engine, directory.engineLocation(engine), { calls }), identityFile };
}

/** The ids of the disk count: those of the flags found a member, and may change later. */
async function loadMember(
  { store, identityFile }: OpenedStore,
  config: ServerConfig,
  { logger, signal, certificates, page }: Surroundings,
) {
  const found = await store.load();
  const { clusterId, memberId, boot, hardState, applied } = found;
  const machine = await rebuildState(store, page);
  const point = { term: hardState.term, applied: applied.index, revision: machine.revision };
  // By these people choose who goes on when the majority is gone: the log may hold confirmed writes that are not applied yet.
  const { term: lastTerm, index: lastIndex } = found.entries.at(-1) ?? found.logStart;
  logger.info('state loaded', { clusterId, memberId, boot, ...point, lastTerm, lastIndex });
  if (clusterId !== config.clusterId || memberId !== config.memberId) {
    logger.info('the data directory says which member this is: the flags that found a cluster are ignored');
  }
  const identity = await readIdentity(identityFile);
  assert(identity !== undefined, 'an open store has an identity');
  const survivor = await survivorOf({
    store,
    identityFile,
    identity,
    loaded: found,
    members: machine.members().map(({ id }) => id),
    isWanted: config.forceNewCluster,
    company: () =>
      companyOf({
        config,
        identity,
        members: machine.memberRecords(),
        certificates: certificates.peer,
        logger,
        signal,
      }),
    logger,
  });
  const { founders } = identity;
  if (found.refutedIndex === undefined) return { loaded: survivor, machine, founders };
  if (survivor !== found) {
    // Whoever makes it go on alone vouches for its state.
    await store.refute(0);
    return { loaded: survivor, machine, founders };
  }
  const loaded = await freshState({
    store,
    loaded: found,
    members: machine.members(),
    initialCluster: config.initialCluster,
    certificates: certificates.peer,
    logger,
    signal,
  });
  return { loaded, machine: await rebuildState(store, page), founders };
}

const watchLimits = watchLimitsWithin(getHeapStatistics().heap_size_limit);

/** The log stands beside the heap: a container has room for both. */
const LOG_HEAP_SHARE = 1 / 8;

function nodeOf(parts: Omit<NodeParts, 'rebuild' | 'options'>, config: ServerConfig, { heap }: MetricsPage): RaftNode {
  return new RaftNode({
    ...parts,
    rebuild: () => rebuildState(parts.store, { heap }),
    options: {
      heartbeatMs: config.heartbeatMs,
      electionMs: config.electionTimeoutMs,
      snapshotCount: config.snapshotCount,
      snapshotCatchUpEntries: config.snapshotCatchupEntries,
      logBytesMax: Math.min(LIMITS.logBytesMax, getHeapStatistics().heap_size_limit * LOG_HEAP_SHARE),
      checkInvariants: config.checkInvariants,
    },
  });
}

function spaceAlarmOf(
  parts: Omit<SpaceAlarmParts, 'quotaBytes'>,
  { dataDir, quotaBackendBytes: quotaBytes }: ServerConfig,
  page: MetricsPage,
): SpaceAlarm {
  const disk = dataDir === ':memory:' ? undefined : () => spaceAt(dataDir);
  return new SpaceAlarm({ ...parts, quotaBytes, disk, heap: page.heap, measureHeap: () => page.measureHeap() });
}

interface Surroundings extends Patience {
  readonly certificates: PortCertificates;
  readonly probes: HttpDoor;
  readonly measures: Measures;
  readonly page: MetricsPage;
  readonly tokens: TokenScheme;
  readonly readScale: ReadScale;
  readonly clock: Clock;
  /** For how long the disk has not answered. */
  readonly diskCallMs: () => number;
}

async function startOn(opened: OpenedStore, config: ServerConfig, surroundings: Surroundings): Promise<RunningServer> {
  const { certificates, logger, probes, tokens, readScale, measures, page, clock } = surroundings;
  const random = systemRandom();
  const { store } = opened;
  const { loaded, machine, founders } = await loadMember(opened, config, surroundings);
  const { clusterId } = loaded;
  const peers = new Peers({
    identity: loaded,
    founders,
    machine,
    store,
    config,
    certificates: certificates.peer,
    clock,
    logger,
    measures: measures.peers,
  });
  const { transport } = peers;
  await transport.listen();
  const overheard = new OverheardTransport(transport);
  const parts = { store, loaded, machine, transport: overheard, clock, random, logger, observer: page.observer };
  const node = nodeOf(parts, config, page);
  const member = new KvMember(node, store, clock, clusterId, { removed: peers.removed, watchLimits, heap: page.heap });
  peers.follow(node, member.admin);
  const { heartbeatMs, electionTimeoutMs: electionMs, quotaBackendBytes: quotaBytes } = config;
  const space = spaceAlarmOf({ node, store, member: member.admin, clock, logger }, config, page);
  const known = { config, node, member, space, links: transport, transport: overheard, measures, clock, clusterId };
  const diagnosis = diagnosisOf({ ...opened, ...surroundings, ...known });
  const build = { version: ownVersion(), node: process.versions.node, store: opened.engine };
  page.show({ node, member, space, store, transport, heartbeatMs, quotaBytes, build });
  let clients: ClientServer;
  try {
    const parts = { node, clusterId, member, diagnosis, measures, tokens, certificates, probes };
    clients = await openClientDoor({ ...parts, clock, random, logger, heap: page.heap }, config);
  } catch (error) {
    await transport.stop();
    throw error;
  }
  await node.start();
  measures.loopDelays.start();
  const firstElection = new FirstElection({ node, transport, clock, random, heartbeatMs, electionMs });
  firstElection.start();
  const promotions = new Promotions(node, member.admin, clock);
  promotions.start();
  space.start();
  diagnosis.start();
  const { keptHistory } = config;
  const compaction = new AutoCompaction({ node, member, clock, logger }, keptHistory);
  if (keptHistory.ms + keptHistory.revisions > 0) compaction.start();
  const departure = new Departure({ config, node, member: member.admin, readScale, clock, logger });
  departure.begin();
  const clientUrls = clients.addresses.map(({ url }) => url);
  const peerUrls = transport.listening.map(({ url }) => url);
  const advertised = config.advertiseClientUrls.map(({ url }) => url);
  void member.admin.publish(config.name, advertised.length > 0 ? advertised : clientUrls);
  logger.info('serving', { clientUrls, peerUrls, metricsUrls: probes.urls });
  const tidying = new Tidying({ node, store, member: member.admin, clock, random, logger });
  tidying.start();
  const fileCheck = new FileCheck({ store, clock, logger });
  const ownWork = [firstElection, promotions, space, diagnosis, compaction, tidying, measures.loopDelays];
  return running(
    node,
    clients,
    logger,
    { clientUrls, peerUrls },
    { ...surroundings, removed: peers.removed, damage: opened.damage, ownWork, fileCheck, departure },
  );
}

interface Beside extends Pick<Surroundings, 'certificates' | 'diskCallMs' | 'page' | 'probes'> {
  readonly removed: Promise<void>;
  readonly damage: Promise<Error>;
  /** What the member does without being asked. */
  readonly ownWork: readonly { stop(): void }[];
  readonly fileCheck: FileCheck;
  readonly departure: Departure;
}

function running(
  node: RaftNode,
  clients: ClientServer,
  logger: Logger,
  urls: Pick<RunningServer, 'clientUrls' | 'peerUrls'>,
  { removed, damage, ownWork, fileCheck, probes, page, departure, certificates, diskCallMs }: Beside,
): RunningServer {
  const done = createDeferred<ExitReason>();
  const health = new MemberHealth(node, systemClock, diskCallMs);
  probes.serve(page.measured(health));
  if (probes.urls.length + clients.addresses.length > 0) health.start();
  let stopping: Promise<void> | undefined;
  const stop = async (graceMs: number): Promise<void> => {
    for (const work of [...ownWork, fileCheck]) work.stop();
    health.stop();
    // Leadership first: while clients finish here, another member already takes their next requests.
    await Promise.all([node.handOver(), clients.stop(graceMs)]);
    try {
      await node.stop();
    } finally {
      certificates.close();
      page.stop();
      await probes.close();
    }
  };
  const end = async (reason: ExitReason): Promise<void> => {
    // Whoever has asked this member for its removal waits for the answer.
    stopping ??= stop(reason === 'removed' ? CLIENT_GRACE_MS : 0);
    await stopping;
    if (reason === 'removed') await departure.makeRoom();
    done.resolve(reason);
  };
  const leave = async (): Promise<void> => {
    const hasLeft = await departure.leave();
    await stop(CLIENT_GRACE_MS);
    if (hasLeft) await departure.makeRoom();
  };
  const fail = (fatal: Fatal): Promise<void> => {
    const reason = reasonOf(fatal);
    logger.error('the member cannot go on', { reason, error: fatal.error });
    return end(reason);
  };
  const damaged = Promise.race([fileCheck.damage, damage]).then((error): Fatal => ({ cause: 'storage', error }));
  // The first one tells enough: a damaged value also fails the entry that needs it.
  void Promise.race([damaged, node.fatal]).then(fail);
  fileCheck.start();
  void removed.then(() => {
    // Else it has left by itself.
    if (stopping !== undefined) return undefined;
    logger.error('this member was removed from its cluster: its data directory is of no use any more');
    return end('removed');
  });
  return {
    ...urls,
    metricsUrls: probes.urls,
    sessions: clients.sessions,
    door: clients.door,
    done: done.promise,
    async stop() {
      stopping ??= leave();
      await stopping;
      done.resolve('stopped');
    },
  };
}
