/**
 * Tracks the peers on which an empty member has seen its cluster's data. Members that joined after the bootstrap can
 * have that data when all initial members have lost theirs.
 */
import { memberIdOf } from '../../config/cluster-ids.ts';
import { DEFAULT_CLUSTER_TOKEN } from '../../config/config-options.ts';
import { parsePodName } from '../../config/peer-service.ts';
import { shareAddress } from '../../lib/endpoint-url.ts';
import type { Scale } from '../../membership/stateful-set.ts';
import type { Description } from '../../storage/codec/description.ts';
import { isRestoreId, type NamedPeer } from '../../storage/data-dir/identity.ts';

/** The error with which a member without data responds while it waits to be added. */
export const WAITING_TO_JOIN = 'is waiting to join a cluster';

export interface DataHolder extends NamedPeer {
  /** `restored`: the peer has a restored backup, but runs no cluster yet. */
  readonly state: 'running' | 'restored' | 'silent';
  /** Whether the observer has a new cluster token. The peer then counts only while it responds. */
  readonly isSuperseded?: boolean;
}

export interface Sighting {
  readonly peerUrls: readonly string[];
  /** The peer's description, or an error message. */
  readonly response: Description | string;
}

export interface Observer extends NamedPeer {
  /** The peer URLs of the StatefulSet's pods after the initial members. */
  readonly laterUrls: readonly string[];
  /** The value of `--initial-cluster-token`. */
  readonly token?: string;
}

/** Returns the holders after a poll of one peer. A silent peer remains a holder, because it may only be restarting. */
export function withSighting(
  holders: readonly DataHolder[],
  observer: Observer,
  { peerUrls, response }: Sighting,
): readonly DataHolder[] {
  const isPolled = (holder: NamedPeer): boolean => shareAddress(holder.peerUrls, peerUrls);
  const others = holders.filter((holder) => !isPolled(holder));
  if (typeof response === 'string') {
    const isEmpty = response.includes(WAITING_TO_JOIN);
    const wasSuperseded = holders.find(isPolled)?.isSuperseded === true;
    if (isEmpty || wasSuperseded) return others;
    return holders.map((holder) => (isPolled(holder) ? { ...holder, state: 'silent' } : holder));
  }
  const isKnown = others.length < holders.length;
  if (!hasOwnData(observer, peerUrls, response, isKnown)) return others;
  const isSuperseded = hasNewToken(observer.token ?? DEFAULT_CLUSTER_TOKEN, response);
  // The pods of a StatefulSet share their clients, so two clusters must not run there at once.
  if (isSuperseded && !shareAddress(observer.laterUrls, peerUrls)) return others;
  const name = response.members.find(isPolled)?.name || firstHostLabel(peerUrls);
  const state = response.members.length > 0 ? 'running' : 'restored';
  return [...others, { name, peerUrls, state, isSuperseded }];
}

/** Returns the first label of the first host name in `urls`. In a StatefulSet, that is the name of the pod. */
function firstHostLabel(urls: readonly string[]): string {
  return /\/\/([^.:]+)/.exec(urls.join())?.[1] ?? '';
}

/**
 * Returns whether the peer still has the token of its cluster's bootstrap, and the observer was given another one. A
 * mere difference proves nothing: added members need no token, and a running cluster's token can change. The default
 * token is never new, because the setting may have been lost with the disk.
 */
export function hasNewToken(token: string, { members, tokenMember }: Description): boolean {
  if (token === DEFAULT_CLUSTER_TOKEN) return false;
  return members.some(({ id, peerUrls }) => id === tokenMember && id !== memberIdOf(peerUrls, token));
}

/**
 * Returns whether the peer has data of the observer's cluster. IDs cannot decide that: a restore, a forced recovery and
 * new peer URLs all change them. Names can, and they exclude an unrelated cluster that has or had one of the addresses.
 */
function hasOwnData(
  observer: Observer,
  peerUrls: readonly string[],
  { members, bootstrapDisks }: Description,
  isKnown: boolean,
): boolean {
  const isSibling = isKnown || shareAddress(observer.laterUrls, peerUrls);
  if (members.length === 0) return isSibling && [...bootstrapDisks.values()].some(isRestoreId);
  const statefulSet = parsePodName(observer.name)?.base;
  return members.some(({ name, peerUrls: listed }) => {
    // A member that was added, but has not started, has no name.
    if (shareAddress(listed, observer.peerUrls) && (name === observer.name || name === '')) return true;
    const isPolledPeer = shareAddress(listed, peerUrls);
    const isInStatefulSet = statefulSet !== undefined && parsePodName(name)?.base === statefulSet;
    return isSibling && (isPolledPeer || isInStatefulSet);
  });
}

/**
 * Drops the silent pods that the StatefulSet will not start again, such as the last pods of a previous installation.
 * A pod that is itself surplus drops none, because recoveries begin by scaling to 0.
 */
export function withoutSurplusPods(
  holders: readonly DataHolder[],
  observer: Observer,
  { firstNumber, replicas, isDeleted }: Scale,
): readonly DataHolder[] {
  const isSurplus = ({ name }: NamedPeer): boolean => {
    const ordinal = parsePodName(name)?.number;
    return ordinal !== undefined && (ordinal < firstNumber || ordinal >= firstNumber + replicas);
  };
  if (isDeleted || isSurplus(observer)) return holders;
  return holders.filter((holder) => holder.state !== 'silent' || !isSurplus(holder));
}
