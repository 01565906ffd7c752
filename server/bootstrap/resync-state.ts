/**
 * A member whose state was refuted gets the leader's, before it takes part again. Until then it neither serves nor leads nor votes.
 * Its log and its vote stay: the cluster counts on them.
 */
import type { InitialMember } from '../config/config.js';
import { FatalError } from '../host/exit-codes.js';
import { systemClock } from '../lib/clock.js';
import { urlsOf } from '../membership/peers.js';
import { hello, REMOVED } from '../rpc/peer/peer-frames.js';
import { fetchState } from '../rpc/peer/state-fetch.js';
import type { MemberInfo } from '../state/model/result.js';
import type { LoadedMember, MemberStore } from '../storage/member-store.js';
import { SnapshotError } from '../storage/storage-errors.js';
import type { Certificates } from '../tls/certificates.js';
import { type Patience, PatientWait } from './startup-wait.js';

export interface FreshStateParts extends Patience {
  readonly store: Pick<MemberStore, 'receiveSnapshot' | 'replaceState'>;
  readonly loaded: LoadedMember;
  /** As its own state knows them. */
  readonly members: readonly MemberInfo[];
  readonly initialCluster: readonly InitialMember[];
  readonly certificates: Certificates | undefined;
}

const RETRY_MS = 500;
const ADVICE = `other members had another state than this one: waiting for the leader's. If no majority is left to elect one, \
choose one whose data you trust, and start it with --force-new-cluster`;

/** Never gives up: the others may be away. */
export async function freshState(parts: FreshStateParts): Promise<LoadedMember> {
  const { loaded, members, initialCluster, logger, signal } = parts;
  const wait = new PatientWait(RETRY_MS, signal);
  for (;;) {
    const reasons: string[] = [];
    for (const member of members) {
      if (member.id === loaded.memberId) continue;
      for (const url of urlsOf(member, initialCluster)) {
        try {
          const next = await wait.orStopped(stateFrom(member, url, parts));
          const { index, revision } = next.applied;
          logger.warn('the state was replaced by that of the leader', {
            refuted: loaded.refutedIndex,
            index,
            revision,
          });
          return next;
        } catch (error) {
          reasons.push(`${url}: ${reasonOf(error)}`);
        }
      }
    }
    await wait.pause(() => logger.warn(ADVICE, { reasons }));
  }
}

async function stateFrom({ id }: MemberInfo, url: string, parts: FreshStateParts): Promise<LoadedMember> {
  const { store, loaded, certificates } = parts;
  const writer = await store.receiveSnapshot();
  try {
    const take = (chunk: Buffer): Promise<void> => writer.writeChunk(chunk);
    await fetchState({ url, certificates }, hello(loaded, id, 'state'), take, systemClock);
    await writer.finish();
    return await store.replaceState(loaded);
  } catch (error) {
    await writer.abort();
    throw error;
  }
}

/** Throws what no other member and no later try can help with. */
function reasonOf(error: unknown): string {
  if (error instanceof SnapshotError) return error.message;
  const isOfPeer = error instanceof Error && 'details' in error;
  if (!isOfPeer) throw error;
  if (error.message.includes(REMOVED)) {
    throw new FatalError(
      'removed',
      'this member was removed from its cluster: its data directory is of no use any more',
    );
  }
  return error.message;
}
