/** The first start after a restore or an import: polls the named members, and founds or joins the new cluster. */
import { tryConnection } from '../backup/running-peers.ts';
import type { ServerConfig } from '../config/config.ts';
import { FatalError } from '../host/exit-codes.ts';
import { parseEndpointUrl } from '../lib/endpoint-url.ts';
import { messageOf } from '../lib/quorate-error.ts';
import { choosePeerUrls } from '../membership/peers.ts';
import { fetchDescription, requestAdmission } from '../rpc/peer/describe.ts';
import type { PeerTarget } from '../rpc/peer/peer-client.ts';
import { checkClusterRelease } from './peer-releases.ts';
import { decodeDescription, type Description } from '../storage/codec/description.ts';
import {
  type IdentityFile,
  type NamedPeer,
  type PendingRestore,
  readIdentity,
  type StoredIdentity,
  writeIdentity,
} from '../storage/data-dir/identity.ts';
import { DataDirectoryError } from '../storage/storage-errors.ts';
import { fetchDescriptionFrom, type PeerDeps, type StartupPeerPort } from './cluster-info.ts';
import { decide } from './rules/decide.ts';
import { type Joined, joinedAs } from './rules/join-rules.ts';
import { type DescribedPeer, isSameMember } from './rules/other-clusters.ts';
import { type AbsentPeer, FOUNDED, obstacleToJoining } from './rules/restore-rules.ts';
import { StartupWait } from './startup-wait.ts';

const RETRY_MS = 250;
/** A peer counts as stopped only after this time, so that members that start together find each other. */
const ABSENT_MS = 3_000;
const ADVICE =
  'restore the same backup on the other members and start them, and stop all members of other clusters. To join a running cluster instead, start this member with an empty data directory. To serve without a majority, empty the data directory and restore with --wait-for-majority=false';

export interface RestoredDeps extends PeerDeps {
  /** Deletes the store's files. */
  readonly discardData: () => Promise<void>;
  /** Stays open while a provisional member loads its data, or restored peers would count it as stopped. */
  readonly peerPort: StartupPeerPort;
}

/**
 * Waits, without a timeout, until this member has joined the restored cluster or may found it. Resolves with undefined
 * if the member starts from its own data directory, which includes every start without a pending restore. `identityFile`
 * must come from `guardIdentity`.
 */
export async function settleRestore(
  config: ServerConfig,
  identityFile: IdentityFile,
  deps: RestoredDeps,
): Promise<Joined | undefined> {
  const found = await readIdentity(identityFile);
  if (found?.pendingRestore !== undefined) return foundOrJoin(found, found.pendingRestore, config, identityFile, deps);
  if (found?.phase === 'ready' && found.guard !== undefined && found.guard.members.length > 0) {
    await deps.peerPort.open(config.listenPeerUrls, deps, ({ hasPendingRestore }) =>
      hasPendingRestore ? descriptionOf(found) : 'is starting',
    );
  }
  return undefined;
}

async function foundOrJoin(
  found: StoredIdentity,
  pendingRestore: PendingRestore,
  config: ServerConfig,
  identityFile: IdentityFile,
  deps: RestoredDeps,
): Promise<Joined | undefined> {
  if (config.name !== pendingRestore.name) {
    const message = `the data directory was restored for "${pendingRestore.name}"; this start is for "${config.name}": check --data-dir and --name`;
    throw new DataDirectoryError('WRONG_MEMBER', message);
  }
  const { certificates, logger, signal, discardData, peerPort } = deps;
  const { initialCluster, initialClusterState } = config;
  const named = withMembersOfFlags(pendingRestore, config);
  const wait = new StartupWait(RETRY_MS, signal);
  let stored = found;
  const store = async (changes: Partial<StoredIdentity>): Promise<void> => {
    await writeIdentity(identityFile, { ...stored, ...changes });
    stored = { ...stored, ...changes };
  };
  const unlessChanged = async <T>(work: Promise<T>): Promise<T> => {
    const result = await wait.orStopped(work);
    await identityFile.read();
    return result;
  };
  const polls = named.others.map((other) =>
    pollerOf({ ...other, peerUrls: choosePeerUrls(other, initialCluster) }, deps),
  );
  if (polls.length > 0) await peerPort.open(config.listenPeerUrls, deps, () => descriptionOf(stored));
  for (;;) {
    const peers = await unlessChanged(Promise.all(polls.map((poll) => poll())));
    const isJoining = stored.phase === 'joining';
    const decision = decide({
      kind: 'restored',
      restore: { ...named, vote: stored.pendingRestore?.vote },
      clusterId: stored.clusterId,
      isJoining,
      initialCluster,
      initialClusterState,
      described: peers.filter((peer) => 'description' in peer),
      absent: peers.filter((peer) => 'connection' in peer),
    });
    if (decision.kind === 'refuse') throw new FatalError('badConfig', decision.reason);
    if (decision.kind === 'found') {
      const members = polls.length === 0 ? [] : [{ name: named.name, peerUrls: named.peerUrls }, ...named.others];
      await store({ pendingRestore: undefined, guard: { origin: 'restore', members } });
      return undefined;
    }
    if (decision.kind === 'vote') await store({ pendingRestore: { ...pendingRestore, vote: decision.vote } });
    const reasons = decision.kind === 'wait' ? [...decision.reasons] : [];
    // From now on this member must not found a cluster, even if it restarts while the founder is unreachable.
    if (decision.kind === 'join' && !isJoining) await store({ phase: 'joining' });
    for (const url of decision.kind === 'join' ? decision.peerUrls : []) {
      const outcome = await unlessChanged(join({ url, certificates }, named).catch(messageOf));
      if (typeof outcome !== 'string') {
        await store({ guard: outcome.guard });
        await discardData();
        peerPort.close();
        return outcome;
      }
      reasons.push(`${url}: ${outcome}`);
    }
    const log = (): void => logger.warn('waiting to start the restored cluster', { reasons, advice: ADVICE });
    await wait.pause(reasons.length > 0 ? log : undefined);
  }
}

/**
 * Takes the members from the flags of this start if the restore named none. So does a pod of a StatefulSet, whose URL
 * scheme may differ from that of the restore.
 */
export function withMembersOfFlags(restore: PendingRestore, config: ServerConfig): PendingRestore {
  const isNamed = restore.others.length > 0 || (restore.isImport && config.discoverySrv === '');
  if (isNamed && !config.joinsByItself) return restore;
  const peerUrls = config.initialAdvertisePeerUrls.map(({ url }) => url);
  const listed = config.initialCluster.map(({ name, peerUrls }) => ({ name, peerUrls }));
  // DNS discovery names each member by its address, and all members must sort the same names.
  const own = listed.find((member) => isSameMember(member, { name: restore.name, peerUrls }));
  return { ...restore, ...own, others: listed.filter((member) => member !== own) };
}

/** Returns what a restored member reports to its peers until its Raft node runs. */
export function descriptionOf({
  clusterId,
  memberId,
  phase,
  bootstrapDisks,
  pendingRestore,
}: StoredIdentity): Description {
  if (pendingRestore === undefined || phase === 'joining')
    return { clusterId, members: [], bootstrapDisks: new Map([[memberId, FOUNDED]]) };
  return { clusterId, members: [], bootstrapDisks, vote: pendingRestore.vote?.clusterId ?? 0n };
}

/** Returns a function that polls the peer once, and tracks for how long the peer has been absent in the same way. */
function pollerOf(peer: NamedPeer, { certificates }: PeerDeps): () => Promise<DescribedPeer | AbsentPeer> {
  let absence: { readonly connection: AbsentPeer['connection']; readonly since: number } | undefined;
  return async () => {
    const startedAt = performance.now();
    const response = await fetchDescriptionFrom(peer.peerUrls, certificates, true);
    if (typeof response === 'object') {
      absence = undefined;
      return { ...peer, description: response };
    }
    const results = await Promise.all(peer.peerUrls.map((url) => tryConnection(parseEndpointUrl(url))));
    const connection = (['accepted', 'silent'] as const).find((result) => results.includes(result)) ?? 'refused';
    if (absence?.connection !== connection) absence = { connection, since: startedAt };
    return { ...peer, connection, isLasting: performance.now() - absence.since >= ABSENT_MS, error: response };
  };
}

/** Makes one attempt to join. Rejects with the reason why this member cannot join now. */
async function join(target: PeerTarget, restore: PendingRestore): Promise<Joined> {
  const { name, peerUrls } = restore;
  const describe = async (): Promise<Description> => {
    const description = decodeDescription(await fetchDescription(target));
    const obstacle = obstacleToJoining(description, restore);
    if (obstacle !== undefined) throw new Error(obstacle);
    return description;
  };
  checkClusterRelease(target.url, await describe());
  await requestAdmission(target, { name, peerUrls: [...peerUrls] });
  const joined = joinedAs(peerUrls, await describe());
  if (joined === undefined) throw new Error('has not added this member yet');
  return joined;
}
