/** The identity and initial state of a member with an empty data directory, which bootstraps a cluster or joins one. */
import { randomId } from '../rpc/admin/random-id.ts';
import type { ServerConfig } from '../config/config.ts';
import type { PeerDeps } from './cluster-info.ts';
import { type DiscoveryDeps, discoverOnce, withDiscovered } from './dns-discovery.ts';
import { guardIdentity } from './guarded-identity.ts';
import { agreeOnBootstrap } from './new-cluster.ts';
import { joinCluster } from './join.ts';
import { type LaterDeps, LaterMembers } from './later-members.ts';
import { bootstrappedId } from './rules/bootstrap-rules.ts';
import type { Joined } from './rules/join-rules.ts';
import { type RestoredDeps, settleRestore } from './restored-cluster.ts';
import { type Clock, systemClock } from '../lib/clock.ts';
import type { Logger } from '../lib/logger.ts';
import { firstNumberOf, firstRevisionOf, type BootstrapDisks } from '../storage/data-dir/bootstrap-disks.ts';
import {
  checkRestored,
  foundingIdentity,
  type IdentityFile,
  readIdentity,
  type StoredIdentity,
  writeIdentity,
} from '../storage/data-dir/identity.ts';
import type { OpenMemberStoreOptions } from '../storage/open-member-store.ts';

export type InitialState = Pick<OpenMemberStoreOptions, 'identity' | 'bootstrap'>;

interface BeginDeps extends PeerDeps, LaterDeps {
  /** Default: the system clock. */
  readonly clock?: Clock;
}

/**
 * Bootstraps or joins a cluster, waiting for peers as needed, and returns the state for a new store. The result is
 * ignored if the data directory is already initialized.
 */
export async function bootstrapOrJoin(
  config: ServerConfig,
  file: IdentityFile,
  deps: DiscoveryDeps & RestoredDeps & BeginDeps,
): Promise<InitialState> {
  const identityFile = await guardIdentity(file);
  const stored = await readIdentity(identityFile);
  checkRestored(stored);
  const restore = stored?.pendingRestore;
  const needsDns = config.discoverySrv !== '' && restore?.others.length === 0;
  const joined = await (needsDns && restore.waitsFor === 'majority'
    ? withDiscovered(config, deps, (found, signal) => settleRestore(found, identityFile, { ...deps, signal }))
    : settleRestore(needsDns ? await discoverOnce(config, deps) : config, identityFile, deps));
  if (joined !== undefined) return joinedState(joined);
  const exists = stored?.phase === 'ready';
  if (exists || config.discoverySrv === '') return begin(config, identityFile, deps);
  return withDiscovered(config, deps, (found, signal) => begin(found, identityFile, { ...deps, signal }));
}

async function begin(config: ServerConfig, identityFile: IdentityFile, deps: BeginDeps): Promise<InitialState> {
  const stored = await readIdentity(identityFile);
  // A member on a virtual clock gets no random cluster ID, so that tests are deterministic.
  const isSingle = config.initialCluster.length === 1 && (deps.clock ?? systemClock) === systemClock;
  if (stored !== undefined && hasBootstrapped(stored, config)) {
    const isOwn = stored.memberId === config.memberId;
    return initialStateOf(config, stored.bootstrapDisks, isOwn ? stored.clusterId : undefined);
  }
  const later = config.initialClusterState === 'new' ? new LaterMembers(config, deps) : undefined;
  for (;;) {
    let callers: readonly string[] = [];
    if (later !== undefined) {
      const agreed = await agreeOnBootstrap({ ...deps, config, identityFile, later });
      if (agreed.kind === 'bootstrapped') {
        const { bootstrapDisks } = agreed;
        return isSingle ? bootstrapAlone(config, identityFile, bootstrapDisks) : initialStateOf(config, bootstrapDisks);
      }
      logLostData(config, deps.logger);
      ({ callers } = agreed);
    }
    const joined = await joinCluster(config, { ...deps, later }, callers, () => identityFile.read());
    if (joined === undefined) continue;
    await writeIdentity(identityFile, foundingIdentity(joined.identity, new Map(), joined.guard));
    return joinedState(joined);
  }
}

/**
 * No peer can confirm that the only initial member is new: it may have lost the disk of a cluster that has grown since.
 * A random cluster ID keeps the two clusters apart, and the guard stops this one when the earlier one appears.
 */
async function bootstrapAlone(
  config: ServerConfig,
  identityFile: IdentityFile,
  bootstrapDisks: BootstrapDisks,
): Promise<InitialState> {
  const identity = { clusterId: randomId(), memberId: config.memberId };
  const guard = { origin: 'bootstrap', members: [] } as const;
  await writeIdentity(identityFile, foundingIdentity(identity, bootstrapDisks, guard));
  return initialStateOf(config, bootstrapDisks, identity.clusterId);
}

/** A joining member starts with an empty configuration; the leader sends it the log and the real one. */
function joinedState({ identity, members }: Joined): InitialState {
  return { identity, bootstrap: { conf: { voters: [], learners: [] }, members } };
}

/**
 * Returns whether an earlier start completed enough of the bootstrap that this start can skip contacting the peers.
 * False for a member that crashed while joining a cluster, before it stored any state: it must join again.
 */
function hasBootstrapped({ phase, bootstrapDisks, memberId }: StoredIdentity, config: ServerConfig): boolean {
  if (phase === 'creating') return bootstrapDisks.size > 0 || memberId === config.memberId;
  return phase === 'ready';
}

function logLostData({ joinsByItself }: ServerConfig, logger: Logger): void {
  const known = 'the cluster knows this member, but its data directory is empty';
  if (joinsByItself) logger.warn(`${known}: its data was lost. Joining as a new member`);
  else
    logger.warn(
      `${known}. If it was just added, it joins now. Otherwise its data was lost: run \`quoratectl members replace\`, or \`members add\` if it was removed`,
    );
}

function initialStateOf(
  config: ServerConfig,
  bootstrapDisks: BootstrapDisks,
  clusterId: bigint = bootstrappedId(config.clusterId, bootstrapDisks),
): InitialState {
  const { initialCluster, memberId } = config;
  const conf = { voters: initialCluster.map(({ id }) => id), learners: [] };
  const members = initialCluster.map(({ id, name, peerUrls }) => ({ id, name, peerUrls, clientUrls: [] }));
  return {
    identity: { clusterId, memberId },
    bootstrap: {
      conf,
      members,
      firstNumber: firstNumberOf(bootstrapDisks),
      firstRevision: firstRevisionOf(bootstrapDisks),
    },
  };
}
