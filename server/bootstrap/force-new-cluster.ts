/**
 * Implements `--force-new-cluster`: makes this member the only member of a new cluster, to recover from permanent quorum
 * loss. It is never automatic, because writes that only the other members had are lost.
 */
import { compareBigints } from '../lib/bytes.ts';
import type { Logger } from '../lib/logger.ts';
import { encodeCommand } from '../node/codec/command-codec.ts';
import { encodeBatch } from '../node/codec/entry-batch.ts';
import { membersOf } from '../raft/membership.ts';
import type { Entry } from '../raft/types.ts';
import { randomId } from '../rpc/admin/random-id.ts';
import { levelOf } from '../state/command-level.ts';
import type { ChangeMemberCommand, Command } from '../state/model/command.ts';
import type { StateMachine } from '../state/state-machine.ts';
import { RAISE_ID_COUNTERS } from '../storage/counter-bump.ts';
import { forcedIdentity, type IdentityFile, type StoredIdentity, writeIdentity } from '../storage/data-dir/identity.ts';
import type { LoadedMember, MemberStore } from '../storage/member-store.ts';
import { forcedState } from './forced-state.ts';
import { removedError } from './removal.ts';
import { decide } from './rules/decide.ts';

export interface ForceNewClusterDeps {
  readonly store: Pick<MemberStore, 'startNewCluster'>;
  readonly identityFile: IdentityFile;
  /** The current content of the identity file. */
  readonly identity: StoredIdentity;
  readonly loaded: LoadedMember;
  /** The applied state. If the flag takes effect, it is outdated and must be loaded again. */
  readonly machine: StateMachine;
  /** The wall time, from which the new revision and fencing tokens are derived. */
  readonly nowMs: number;
  readonly isWanted: boolean;
  /** Resolves with the name of a running peer, or undefined if none responds. */
  readonly findLivePeer: () => Promise<string | undefined>;
  readonly logger: Logger;
}

const HOW =
  'To continue with this member alone, stop all other members, start it once without the flag, and then with it';
const TOKENS =
  'revisions and fencing tokens continue above all earlier ones, but earlier holders can keep working for their ttl';

/**
 * Applies `--force-new-cluster` once and records that in the identity file. If the flag is left in place, later starts
 * ignore it, because the cluster may have grown again and this member may merely be the first to start. Rejects with
 * FatalError if the member was removed and the flag has no effect.
 */
export async function forceNewCluster(deps: ForceNewClusterDeps): Promise<LoadedMember> {
  const { identityFile, identity, logger, loaded, isWanted } = deps;
  const isNew = isWanted && !identity.isAlone;
  if (isWanted && !isNew)
    logger.warn('force-new-cluster is ignored: it was already set at an earlier start. Remove the flag');
  const obstacle = isNew ? await obstacleTo(deps) : undefined;
  if (obstacle !== undefined) logger.error(`force-new-cluster is ignored: ${obstacle}`);
  const decision = decide({ kind: 'used', identity, isForced: isNew && obstacle === undefined, random: randomId() });
  if (decision.kind === 'force') {
    const alone = await saveNewCluster(deps, decision.clusterId);
    await writeIdentity(identityFile, forcedIdentity(identity, decision.clusterId));
    return alone;
  }
  if (identity.isAlone !== isWanted) await writeIdentity(identityFile, { ...identity, isAlone: isWanted });
  if (decision.kind === 'removed') throw removedError();
  return loaded;
}

async function obstacleTo({ identity, loaded, findLivePeer }: ForceNewClusterDeps): Promise<string | undefined> {
  if (isEmpty(loaded)) return 'this member has no data';
  const { conf } = loaded.entries.findLast((entry) => entry.kind === 'conf') ?? loaded.applied;
  if (identity.isRemoved === true && !membersOf(conf).includes(loaded.memberId))
    return "this member's log contains its own removal";
  const other = await findLivePeer();
  return other === undefined ? undefined : `${other} is running and may have writes that this member lacks. ${HOW}`;
}

/** Whether the member has no data yet. Forcing a new cluster would then create a second, empty one. */
function isEmpty({ applied, entries, logStart, hardState }: LoadedMember): boolean {
  return hardState.term === 0 && entries.length === 0 && applied.index === logStart.index;
}

/**
 * Removes the other members and raises the revision and fencing tokens, in one atomic step. No log command raises them,
 * so that step also discards the log: a member of any release that joins later then receives a snapshot.
 */
async function saveNewCluster(
  { store, loaded, machine, nowMs, logger }: ForceNewClusterDeps,
  clusterId: bigint,
): Promise<LoadedMember> {
  const { memberId, boot, entries, logStart } = loaded;
  const term = loaded.hardState.term + 1;
  // Log entries that are not applied yet may add further members, which must be removed too.
  const logged = entries.flatMap((one) => (one.kind === 'conf' ? membersOf(one.conf) : []));
  const members = machine.members().map(({ id }) => id);
  const others = [...new Set([...members, ...logged])].filter((id) => id !== memberId).sort(compareBigints);
  const removals = others.map(
    (id): ChangeMemberCommand => ({ kind: 'changeMember', change: 'remove', id, peerUrls: [] }),
  );
  const [first] = removals;
  const commands: readonly Command[] =
    first === undefined ? [] : [{ kind: 'raiseLevel', level: levelOf(first) }, ...removals];
  const index = (entries.at(-1)?.index ?? logStart.index) + 1;
  const start = { term, index, conf: { voters: [memberId], learners: [] } };
  const data = encodeBatch(commands.map((command) => encodeCommand({ member: memberId, boot, seq: 0 }, command)));
  const entry: Entry = { kind: 'conf', ...start, data };
  const { writes, revision } = forcedState(
    machine,
    [...entries.slice(loaded.applied.index - logStart.index), entry],
    nowMs,
  );
  const applied = { ...start, revision, level: machine.level };
  // The operator accepts this member's state, and the new applied point clears a record that the state has diverged.
  const alone = await store.startNewCluster({ clusterId, writes, applied });
  logger.warn('this member is now the only member of its cluster', { clusterId, removed: others });
  logger.warn(TOKENS, { revision });
  logger.warn(RAISE_ID_COUNTERS);
  return alone;
}
