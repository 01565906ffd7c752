/** The startup sequence of a member, from top to bottom. Each step has its own file in this folder. */
import { isAbsolute, resolve } from 'node:path';
import { resolveSrv } from 'node:dns/promises';
import { OTHER_HISTORY } from '../../common/member-findings.ts';
import { ownVersion } from '../../common/platform/package-root.ts';
import type { ServerConfig } from '../config/config.ts';
import { FatalError } from '../host/exit-codes.ts';
import { heapLimitBytes } from '../host/heap-limit.ts';
import { refusePermissionModel } from '../host/permission-model.ts';
import type { RunningServer } from '../host/running-server.ts';
import { ProbeServer } from '../http/probe-server.ts';
import { type Clock, systemClock } from '../lib/clock.ts';
import { HeapAccount } from '../lib/heap-account.ts';
import { type Logger, silentLogger } from '../lib/logger.ts';
import { moveDataAside } from '../membership/scale-down.ts';
import { apiAccess, type ReadScale, scaleReader } from '../membership/stateful-set.ts';
import { MetricsPage } from '../metrics/metrics-page.ts';
import { CloseLog } from '../rpc/listener/close-log.ts';
import { BootstrapPeerServer } from '../rpc/peer/describe.ts';
import { Stats } from '../stats/stats.ts';
import { resolveLinks } from '../storage/data-dir/data-directory.ts';
import { DiskCalls } from '../storage/disk-calls.ts';
import { openCertificates } from '../wiring/certificates.ts';
import { startFailure } from '../wiring/exit-mapping.ts';
import { loadTokenScheme } from '../wiring/token-scheme.ts';
import { StartupPeerPort } from './cluster-info.ts';
import type { ResolveSrv } from './dns-discovery.ts';
import { checkEtcdData } from './etcd-data.ts';
import { loadMember } from './load-member.ts';
import { OTHER_HISTORY_MESSAGE } from './log-fault.ts';
import { openStore } from './open-store.ts';
import { isRemovedError, recordRemoval } from './removal.ts';
import { replaceIfCorrupt } from './replace-corrupt-member.ts';
import { refuseSecondStart } from './second-start.ts';
import type { StartContext } from './start-context.ts';
import { buildServices, startServices } from './start-services.ts';
import { StartupWait } from './startup-wait.ts';
import { supervise } from './supervise.ts';
import { DiskSpace } from './wait-for-disk.ts';

const CONFLICT_LOG_INTERVAL_MS = 60_000;

/** Optional replacements for what a member takes from its environment. */
export interface ServerDependencies {
  /** Receives the member's log. Default: nothing is logged. */
  readonly logger?: Logger;
  /** Aborts a start that is waiting for peers or disk space: `startServer` then rejects with the reason `stopped`. */
  readonly signal?: AbortSignal;
  /**
   * Reads the StatefulSet's replica count, so that a member can leave on scale-down. Default: the Kubernetes API.
   * @internal
   */
  readonly readScale?: ReadScale;
  /**
   * Resolves the SRV records for `discovery-srv`. Default: the system's DNS resolver.
   * @internal
   */
  readonly resolveSrv?: ResolveSrv;
  /** A virtual clock such as `TestClock`. Only an in-memory member accepts one. Default: the system clock. */
  readonly clock?: Clock;
}

export async function startMember(given: ServerConfig, dependencies: ServerDependencies): Promise<RunningServer> {
  refusePermissionModel(given.dataDir);
  const config = await withResolvedDataDir(given);
  const dataPath = { configured: resolve(given.dataDir), isRelative: !isAbsolute(given.dataDir) };
  const context = await createContext(config, dependencies, dataPath);
  const { certificates, probes, page, logger } = context;
  try {
    // Loading the data and waiting for peers can outlast a liveness probe's timeout, so the probe port opens first.
    await probes.listen(config.listenMetricsUrls, logger);
    if (config.dataDir !== ':memory:') await refuseSecondStart(config, context.diskCalls);
    return await startOnDisk(config, context).catch(async (error: unknown) => {
      context.peerPort.close();
      const isConflict = error instanceof FatalError && error.reason === 'clusterConflict';
      if (isConflict && probes.urls.length > 0) return reportConflict(error, config, context);
      if (!(await replaceIfCorrupt(error, config, { certificates: certificates.peer, logger }))) throw error;
      return startOnDisk(config, context);
    });
  } catch (error) {
    certificates.close();
    page.stop();
    await probes.close();
    throw startFailure(error);
  }
}

/** Resolves symbolic links once, so that the member keeps its directory while a script replaces a link. */
async function withResolvedDataDir(config: ServerConfig): Promise<ServerConfig> {
  if (config.dataDir === ':memory:') return config;
  const dataDir = await resolveLinks(config.dataDir);
  return dataDir === resolve(config.dataDir) ? config : { ...config, dataDir };
}

/** Serves only probes and metrics until the member is stopped, because a process that exits could export no reason. */
async function reportConflict({ message }: FatalError, config: ServerConfig, context: StartContext): Promise<never> {
  const { page, certificates, logger, signal } = context;
  page.reportConflict();
  const deps = { certificates: certificates.peer, logger, clock: systemClock };
  const peerPort = new BootstrapPeerServer(() => OTHER_HISTORY, deps, undefined, OTHER_HISTORY);
  try {
    // The peers pass the reason on to `quoratectl doctor`.
    if (message === OTHER_HISTORY_MESSAGE) await peerPort.listen(config.listenPeerUrls);
    const wait = new StartupWait(CONFLICT_LOG_INTERVAL_MS, signal);
    for (;;) await wait.pause(() => logger.error(message));
  } finally {
    peerPort.close();
  }
}

async function createContext(
  config: ServerConfig,
  dependencies: ServerDependencies,
  dataPath: StartContext['dataPath'],
): Promise<StartContext> {
  const { logger = silentLogger, clock = systemClock, signal } = dependencies;
  const { name, dataDir } = config;
  if (dataDir !== ':memory:') checkEtcdData(config, logger);
  const tokens = await loadTokenScheme(config, clock);
  logger.info('starting', { version: ownVersion(), name, dataDir });
  const stats = new Stats(systemClock);
  const diskCalls = new DiskCalls(systemClock, (ms, isSynced) => stats.wrote(ms, isSynced));
  const certificates = await openCertificates(config, logger).catch((error: unknown) => {
    throw startFailure(error);
  });
  const probes = new ProbeServer(() => diskCalls.longestMs, certificates.client, new CloseLog(systemClock, logger));
  const writtenBytes = (): number => diskCalls.writtenBytes;
  const heap = new HeapAccount(heapLimitBytes());
  const page = new MetricsPage({
    heap,
    stats,
    writtenBytes,
    certificates,
    clock: systemClock,
    memberClock: clock,
    logger,
  });
  probes.routes.add('/metrics', () => page.answer());
  return {
    logger,
    signal,
    clock,
    certificates,
    probes,
    peerPort: new StartupPeerPort(),
    heap,
    stats,
    page,
    tokens,
    dataPath,
    diskCalls,
    diskSpace: new DiskSpace(dataDir, { logger, signal }),
    readScale: dependencies.readScale ?? scaleReader(name, apiAccess(process.env)),
    resolveSrv: dependencies.resolveSrv ?? resolveSrv,
  };
}

async function startOnDisk(config: ServerConfig, context: StartContext): Promise<RunningServer> {
  const opened = await context.diskSpace.opening(() => openStore(config, context));
  try {
    const member = await loadMember(opened, config, context);
    await opened.restartCheck?.keepIdentity();
    const services = await buildServices(opened, member, config, context);
    await startServices(services, config, context);
    return supervise(services, opened, context);
  } catch (error) {
    await opened.store.close();
    if (isRemovedError(error)) {
      await recordRemoval(opened.identityFile);
      await moveDataAside(config, context.logger);
    }
    throw error;
  }
}
