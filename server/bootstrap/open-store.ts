/** Startup step 1: opens the data directory. If it is empty, the member first bootstraps or joins a cluster. */
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { openThreadedBackup } from '../backup/open-backup.ts';
import type { ServerConfig } from '../config/config.ts';
import { type Clock, systemClock, yieldToEventLoop } from '../lib/clock.ts';
import { chooseEngine, createEngine, thisHost } from '../storage/choose-engine.ts';
import { openDataDirectory, resolveLinks } from '../storage/data-dir/data-directory.ts';
import { type IdentityFile, MemoryIdentityFile, readIdentity } from '../storage/data-dir/identity.ts';
import { KeptIdentityFile } from '../storage/data-dir/kept-identity.ts';
import type { Engine } from '../storage/engine/engine.ts';
import { MemoryDisk } from '../storage/engine/memory-disk.ts';
import { MemoryEngine } from '../storage/engine/memory-engine.ts';
import { ifExists } from '../storage/files.ts';
import type { MemberStore } from '../storage/member-store.ts';
import { openMemberStore } from '../storage/open-member-store.ts';
import { RestartCheck } from '../storage/restart-check.ts';
import { bootstrapOrJoin } from './bootstrap.ts';
import { refuseNearbyData } from './nearby-data.ts';
import type { StartContext } from './start-context.ts';

export interface OpenedStore {
  readonly store: MemberStore;
  readonly engine: string;
  readonly identityFile: IdentityFile;
  /** Resolves with the error when a read detects corruption; otherwise it stays pending. */
  readonly corruption: Promise<Error>;
  /** Undefined for a member without a disk. */
  readonly restartCheck: RestartCheck | undefined;
}

interface OpenedDisk {
  readonly engine: Engine;
  readonly identityFile: IdentityFile;
  readonly discardData: () => Promise<void>;
  readonly restartCheck?: RestartCheck;
}

export async function openStore(config: ServerConfig, context: StartContext): Promise<OpenedStore> {
  const { certificates, peerPort, resolveSrv, readScale, signal, clock, logger, stats, diskSpace } = context;
  const isInMemory = config.dataDir === ':memory:';
  const disk = isInMemory ? memoryDisk(clock) : await openDisk(config, context);
  const { engine, identityFile, discardData, restartCheck } = disk;
  const deps = { certificates: certificates.peer, peerPort, resolveSrv, readScale, discardData, signal, clock, logger };
  const { identity, bootstrap } = await bootstrapOrJoin(config, engine.name, identityFile, deps);
  const corruption = Promise.withResolvers<Error>();
  const store = await openMemberStore({
    engine,
    identityFile,
    identity,
    name: config.name,
    bootstrap,
    pause: () => yieldToEventLoop(systemClock),
    onCorruption: corruption.resolve,
    findDamage: async () => restartCheck?.findEngineDamage(),
    snapshotOpened: () => stats.snapshotOpened(),
    openBackup: (source) => openThreadedBackup(source, logger, corruption.resolve),
    ...(!isInMemory && { roomForSnapshot: (writtenBytes) => diskSpace.enoughForState(writtenBytes) }),
  });
  return { store, engine: engine.name, identityFile, corruption: corruption.promise, restartCheck };
}

/**
 * Creates in-memory storage. Each write yields to the event loop, or a client's write loop would starve timers and I/O.
 */
function memoryDisk(clock: Clock): OpenedDisk {
  return {
    engine: new MemoryEngine(new MemoryDisk({ beforeWrite: () => yieldToEventLoop(clock) })),
    identityFile: new MemoryIdentityFile(),
    discardData: () => Promise.resolve(),
  };
}

async function openDisk(config: ServerConfig, context: StartContext): Promise<OpenedDisk> {
  const { logger, clock, diskCalls: calls, dataPath } = context;
  await calls.watch(refuseNearbyData(config.dataDir));
  const directory = await calls.watch(openDataDirectory(config.dataDir));
  const made = await readIdentity(directory.identityFile);
  const { engine, reason } = chooseEngine(config.storageEngine, made?.engine, thisHost());
  logger.info('storage engine', { engine, reason });
  const { identityFile: file } = directory;
  const identityFile = new KeptIdentityFile({
    read: () => file.read(),
    write: (text) => calls.watch(file.write(text)),
  });
  const location = await resolveLinks(directory.engineLocation(engine));
  // The directory itself stays, because it can be a mount point or the target of a link.
  const discardData = async (): Promise<void> => {
    for (const name of (await ifExists(readdir(location))) ?? [])
      await rm(join(location, name), { recursive: true, force: true });
  };
  const onWalRepaired = (damage: string): void =>
    logger.error(
      `${damage}. Its writes are saved in a table. Exclude the data directory from logrotate and cleanup jobs`,
    );
  const opened = createEngine(engine, location, { calls, onWalRepaired });
  const paths = { ...dataPath, resolved: await resolveLinks(directory.path), engine: location };
  const restartCheck = new RestartCheck({ engine: opened, identityFile, paths, clock, logger });
  return { engine: opened, identityFile, discardData, restartCheck };
}
