/**
 * The first start after a restore with several initial members. Any of them may have restored the backup too, but only
 * one may found the new cluster: the restored member whose name sorts first. The others discard their copy and join.
 */
import { acceptsConnections } from '../backup/running-peers.js';
import type { ServerConfig } from '../config/config.js';
import { parseEndpointUrl, shareAddress } from '../lib/endpoint-url.js';
import { messageOf } from '../lib/quorate-error.js';
import { urlsOf } from '../membership/peers.js';
import { fetchDescription, requestAdmission } from '../rpc/peer/describe.js';
import type { PeerTarget } from '../rpc/peer/peer-client.js';
import { decodeDescription, type Description } from '../storage/codec/description.js';
import {
  type IdentityFile,
  isRestoreId,
  type PendingRestore,
  RESTORE_ID_PREFIX,
  readIdentity,
  writeIdentity,
} from '../storage/data-dir/identity.js';
import { DataDirectoryError } from '../storage/storage-errors.js';
import { fetchDescriptionFrom, type PeerParts, withDescriptionServer } from './cluster-info.js';
import { type Joined, joinedAs } from './join.js';
import { StartupWait } from './startup-wait.js';

const RETRY_MS = 250;
/** A joining member reports this in place of its restore ID. It proves that the cluster has been founded. */
const JOINING = `${RESTORE_ID_PREFIX}joining`;
const ADVICE =
  'start the members whose names sort before this one, and stop all members of other clusters. To join a running cluster instead, start this member with an empty data directory';

export interface RestoredParts extends PeerParts {
  /** Deletes the engine's files. */
  readonly discardData: () => Promise<void>;
}

/** Another initial member, and its description or the error message of the request. */
interface Polled {
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly response: Description | string;
  /** Whether the peer responded, or at least accepted a TCP connection. */
  readonly isRunning: boolean;
}

/**
 * Waits, without a timeout, until this member has joined the restored cluster or may found it. Resolves with undefined
 * if the member starts from its own data directory, which includes every start without a pending restore. `identityFile`
 * must come from `guardIdentity`.
 */
export async function settleRestore(
  config: ServerConfig,
  identityFile: IdentityFile,
  parts: RestoredParts,
): Promise<Joined | undefined> {
  const stored = await readIdentity(identityFile);
  if (stored?.pendingRestore === undefined) return undefined;
  const { pendingRestore: restore, ...settled } = stored;
  if (config.name !== restore.name) {
    const message = `the data directory was restored for "${restore.name}"; this start is for "${config.name}": check --data-dir and --name`;
    throw new DataDirectoryError('WRONG_MEMBER', message);
  }
  const { certificates, logger, signal, discardData } = parts;
  const wait = new StartupWait(RETRY_MS, signal);
  let isJoining = stored.phase === 'joining';
  const unlessChanged = async <T>(work: Promise<T>): Promise<T> => {
    const result = await wait.orStopped(work);
    await identityFile.read();
    return result;
  };
  const describe = (): Description => ({
    clusterId: stored.clusterId,
    members: [],
    founders: isJoining ? new Map([[stored.memberId, JOINING]]) : stored.founders,
  });
  return withDescriptionServer(config.listenPeerUrls, parts, describe, async () => {
    for (;;) {
      const peers = await unlessChanged(pollPeers(restore, config, parts));
      const joinable = peers.filter(({ response }) => typeof response === 'object' && mayJoin(response, restore));
      const reasons = joinable.length === 0 ? peers.flatMap((peer) => obstaclesToFounding(peer, restore)) : [];
      if (joinable.length === 0 && reasons.length === 0 && !isJoining) {
        await writeIdentity(identityFile, settled);
        return undefined;
      }
      if (joinable.length > 0 && !isJoining) {
        // From now on this member must not found a cluster, even if it restarts while the founder is unreachable.
        await writeIdentity(identityFile, { ...stored, phase: 'joining' });
        isJoining = true;
      }
      for (const url of joinable.flatMap(({ peerUrls }) => peerUrls)) {
        const outcome = await unlessChanged(join({ url, certificates }, restore).catch(messageOf));
        if (typeof outcome !== 'string') return discardData().then(() => outcome);
        reasons.push(`${url}: ${outcome}`);
      }
      if (isJoining && joinable.length === 0) reasons.push('the member that founded the cluster is not running');
      await wait.pause(() => logger.warn('waiting to start the restored cluster', { reasons, advice: ADVICE }));
    }
  });
}

function pollPeers(
  { others }: PendingRestore,
  { initialCluster }: ServerConfig,
  { certificates }: PeerParts,
): Promise<readonly Polled[]> {
  const polls = others.map(async (other) => {
    const peerUrls = urlsOf(other, initialCluster);
    const response = await fetchDescriptionFrom(peerUrls, certificates, true);
    const isRunning =
      typeof response === 'object' ||
      (await Promise.all(peerUrls.map((url) => acceptsConnections(parseEndpointUrl(url))))).includes(true);
    return { name: other.name, peerUrls, response, isRunning };
  });
  return Promise.all(polls);
}

/**
 * Returns why the peer keeps this member from founding the cluster. A peer that sorts later may be stopped, because
 * it cannot found a cluster until this member reports that it is empty.
 */
function obstaclesToFounding({ name, response, isRunning }: Polled, restore: PendingRestore): readonly string[] {
  const sortsBefore = name < restore.name;
  if (typeof response === 'string') {
    if (isRunning) return [`${name}: accepts connections, but may be etcd or have other TLS settings: ${response}`];
    return sortsBefore ? [`${name}: ${response}`] : [];
  }
  if (response.members.length > 0) return [`${name}: ${obstacleToJoining(response, restore)}`];
  const ids = [...response.founders.values()];
  if (ids.includes(JOINING)) return [`${name}: has begun to join a restored cluster that another member founded`];
  return sortsBefore && ids.some(isRestoreId) ? [`${name}: was restored too, and has not founded the cluster yet`] : [];
}

function mayJoin(description: Description, restore: PendingRestore): boolean {
  return description.members.length > 0 && obstacleToJoining(description, restore) === undefined;
}

/** Returns undefined if the described member runs a cluster from the same backup that still expects this member. */
function obstacleToJoining({ founders, members }: Description, restore: PendingRestore): string | undefined {
  if (![...founders.values()].includes(restore.restoreId))
    return 'belongs to another cluster, or did not found it from the same backup with the same --bump-revision and member names';
  // A cluster from an earlier restore of the same backup has the same restore ID. Only its member list differs.
  const own = members.filter(({ name, peerUrls }) => name === restore.name || shareAddress(peerUrls, restore.peerUrls));
  if (own.every(({ name, isRemoved }) => isRemoved === true || name === '')) return undefined;
  return 'runs a cluster from an earlier restore, in which this member has run: replace this member with an empty data directory, or stop and restore all members';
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
  await describe();
  await requestAdmission(target, { name, peerUrls: [...peerUrls] });
  const joined = joinedAs(peerUrls, await describe());
  if (joined === undefined) throw new Error('has not added this member yet');
  return joined;
}
