/**
 * Replaces a diverged state with a snapshot from the leader at startup. Until then the member does not serve, lead or
 * vote. It keeps its log and its vote, because Raft's safety depends on them.
 */
import type { InitialMember } from '../config/config.ts';
import { systemClock } from '../lib/clock.ts';
import { choosePeerUrls } from '../membership/peers.ts';
import { hello, REMOVED } from '../rpc/peer/peer-frames.ts';
import { fetchState } from '../rpc/peer/state-fetch.ts';
import type { MemberInfo } from '../state/model/result.ts';
import type { LoadedMember, MemberStore } from '../storage/member-store.ts';
import { SnapshotError } from '../storage/storage-errors.ts';
import type { PeerDeps } from './cluster-info.ts';
import { removedError } from './removal.ts';
import { StartupWait } from './startup-wait.ts';

export interface ResyncDeps extends PeerDeps {
  readonly store: Pick<MemberStore, 'receiveSnapshot' | 'replaceState'>;
  readonly loaded: LoadedMember;
  /** The members according to the diverged local state. */
  readonly members: readonly MemberInfo[];
  readonly initialCluster: readonly InitialMember[];
}

const RETRY_MS = 500;
const ADVICE = `this member's state has diverged: waiting for a snapshot from the leader. If no quorum is left to elect a leader, \
choose a member whose data you trust and start it with --force-new-cluster`;

/** Requests a snapshot from each peer until the leader sends one. Never times out, because the peers may be down. */
export async function resyncState(deps: ResyncDeps): Promise<LoadedMember> {
  const { loaded, members, initialCluster, logger, signal } = deps;
  const wait = new StartupWait(RETRY_MS, signal);
  for (;;) {
    const reasons: string[] = [];
    for (const member of members) {
      if (member.id === loaded.memberId) continue;
      for (const url of choosePeerUrls(member, initialCluster)) {
        try {
          const next = await wait.orStopped(stateFrom(member, url, deps));
          const { index, revision } = next.applied;
          logger.warn('the state was replaced by that of the leader', {
            refuted: loaded.divergedIndex,
            index,
            revision,
          });
          return next;
        } catch (error) {
          reasons.push(`${url}: ${retryableMessage(error)}`);
        }
      }
    }
    await wait.pause(() => logger.warn(ADVICE, { reasons }));
  }
}

async function stateFrom({ id }: MemberInfo, url: string, deps: ResyncDeps): Promise<LoadedMember> {
  const { store, loaded, certificates } = deps;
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

/** Returns the message of a retryable error. Rethrows errors that neither another peer nor a retry can fix. */
function retryableMessage(error: unknown): string {
  if (error instanceof SnapshotError) return error.message;
  const isOfPeer = error instanceof Error && 'details' in error;
  if (!isOfPeer) throw error;
  if (error.message.includes(REMOVED)) throw removedError();
  return error.message;
}
