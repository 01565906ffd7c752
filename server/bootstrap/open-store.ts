/** Startup step 1: opens the data directory. If it is empty, the member first bootstraps or joins a cluster. */
import { openThreadedBackup } from '../backup/open-backup.ts';
import type { ServerConfig } from '../config/config.ts';
import { backgroundPriority } from '../host/thread-priority.ts';
import { type Clock, systemClock, yieldToEventLoop } from '../lib/clock.ts';
import { openDataDirectory, resolveLinks } from '../storage/data-dir/data-directory.ts';
import { diskStore, storePathsIn } from '../storage/data-dir/disk-store.ts';
import { type IdentityFile, MemoryIdentityFile } from '../storage/data-dir/identity.ts';
import { KeptIdentityFile } from '../storage/data-dir/kept-identity.ts';
import { deleteFolders, LOG_FOLDER, STATE_FOLDER } from '../storage/data-dir/store-folders.ts';
import { GuardedEngine } from '../storage/engine/guarded-engine.ts';
import { MemoryBinding } from '../storage/engine/memory-engine.ts';
import { MEMORY_SEGMENT_SIZES, memoryLogFolder } from '../storage/log/memory-log-folder.ts';
import type { MemberStore } from '../storage/member-store.ts';
import { openMemberStore } from '../storage/open-member-store.ts';
import { RestartCheck } from '../storage/restart-check.ts';
import type { StoreDisk } from '../storage/store-disk.ts';
import { bootstrapOrJoin } from './bootstrap.ts';
import { convertDirectory } from './convert-directory.ts';
import { refuseNearbyData } from './nearby-data.ts';
import type { StartContext } from './start-context.ts';

export interface OpenedStore {
  readonly store: MemberStore;
  readonly engine: string;
  readonly identityFile: IdentityFile;
  /** Resolves with the error when a background write fails or a read detects corruption; otherwise it stays pending. */
  readonly failure: Promise<Error>;
  /** Undefined for a member without a disk. */
  readonly restartCheck: RestartCheck | undefined;
}

interface OpenedDisk {
  readonly disk: StoreDisk;
  readonly identityFile: IdentityFile;
  readonly discardData: () => Promise<void>;
  readonly newRestartCheck?: (store: MemberStore) => RestartCheck | undefined;
}

const REPAIR_ADVICE = 'The log is rewritten from memory. Exclude the data directory from cleanup jobs';

export async function openStore(config: ServerConfig, context: StartContext): Promise<OpenedStore> {
  const { certificates, peerPort, resolveSrv, readScale, signal, clock, logger, stats, diskSpace } = context;
  const isInMemory = config.dataDir === ':memory:';
  const { promise: failure, resolve: onFailure } = Promise.withResolvers<Error>();
  const opened = isInMemory ? memoryDisk(clock) : await openDisk(config, context, onFailure);
  const { disk, identityFile, discardData } = opened;
  const deps = { certificates: certificates.peer, peerPort, resolveSrv, readScale, discardData, signal, clock, logger };
  const store = await openMemberStore({
    ...disk,
    ...(await bootstrapOrJoin(config, identityFile, deps)),
    identityFile,
    name: config.name,
    pause: () => yieldToEventLoop(systemClock),
    onFailure,
    onLogRepaired: (damage) => logger.error(`${damage}. ${REPAIR_ADVICE}`),
    snapshotOpened: () => stats.snapshotOpened(),
    openBackup: (source) => openThreadedBackup(source, logger, onFailure),
    ...(!isInMemory && { roomForSnapshot: (writtenBytes) => diskSpace.enoughForState(writtenBytes) }),
  });
  return { store, engine: disk.engine.name, identityFile, failure, restartCheck: opened.newRestartCheck?.(store) };
}

/** Creates in-memory storage. Each append yields to the event loop, or a client's write loop would starve timers and I/O. */
function memoryDisk(clock: Clock): OpenedDisk {
  const logFolder = memoryLogFolder(() => yieldToEventLoop(clock));
  return {
    disk: { engine: new GuardedEngine(new MemoryBinding()), logFolder, segmentSizes: MEMORY_SEGMENT_SIZES },
    identityFile: new MemoryIdentityFile(),
    discardData: () => Promise.resolve(),
  };
}

async function openDisk(
  config: ServerConfig,
  context: StartContext,
  onFailure: (error: Error) => void,
): Promise<OpenedDisk> {
  const { logger, clock, diskCalls: calls, dataPath } = context;
  await calls.watch(refuseNearbyData(config.dataDir));
  const directory = await calls.watch(openDataDirectory(config.dataDir));
  await convertDirectory(directory, config, context);
  const { identityFile: file } = directory;
  const identityFile = new KeptIdentityFile({
    read: () => file.read(),
    write: (text) => calls.watch(file.write(text)),
  });
  const resolved = await resolveLinks(directory.path);
  const { state, log } = storePathsIn(resolved);
  const paths = { ...dataPath, resolved, store: { state: await resolveLinks(state), log: await resolveLinks(log) } };
  const disk = diskStore(resolved, { calls, onFailure, priority: backgroundPriority() }, paths.store);
  const engineFiles = disk.engine.files;
  return {
    disk,
    identityFile,
    discardData: () => deleteFolders(paths.resolved, [LOG_FOLDER, STATE_FOLDER]),
    newRestartCheck: (store) =>
      engineFiles && new RestartCheck({ store, engineFiles, identityFile, paths, clock, logger }),
  };
}
