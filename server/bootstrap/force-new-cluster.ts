/**
 * Makes a member the only one of its cluster: the way on when the majority is gone for good. A person must ask for it, because what
 * only the others had is lost with them.
 */
import { compareBigints } from '../lib/bytes.js';
import type { Logger } from '../lib/logger.js';
import { encodeCommand } from '../node/codec/command-codec.js';
import { encodeBatch } from '../node/codec/entry-batch.js';
import { membersOf } from '../raft/membership.js';
import type { Entry } from '../raft/types.js';
import { levelOf } from '../state/model/command-kinds.js';
import type { ChangeMemberCommand, Command } from '../state/model/command.js';
import { type IdentityFile, type StoredIdentity, writeIdentity } from '../storage/data-dir/identity.js';
import type { LoadedMember, MemberStore } from '../storage/member-store.js';

type Options = Omit<SurvivorParts, 'isWanted'>;

export interface SurvivorParts {
  readonly store: Pick<MemberStore, 'save'>;
  readonly identityFile: IdentityFile;
  /** What stands in the file. */
  readonly identity: StoredIdentity;
  readonly loaded: LoadedMember;
  /** Ids of the members that the state knows. */
  readonly members: readonly bigint[];
  readonly isWanted: boolean;
  /** The name of another member that runs. */
  readonly company: () => Promise<string | undefined>;
  readonly logger: Logger;
}

const HOW = 'To go on with this member alone, stop all others, start it once without the option, and then with it';

/**
 * The option is for one start. Left in place it does nothing at the next one, whatever came of it: by then the cluster may have grown again,
 * or this member may be the first of them to start.
 */
export async function survivorOf({ isWanted, ...parts }: SurvivorParts): Promise<LoadedMember> {
  const { identityFile, identity, logger, loaded } = parts;
  if (identity.isAlone === isWanted) {
    if (isWanted) logger.warn('force-new-cluster is ignored: it was there at an earlier start. Take it away');
    return loaded;
  }
  const obstacle = isWanted ? await obstacleTo(parts) : undefined;
  if (obstacle !== undefined) logger.error(`force-new-cluster is ignored: ${obstacle}`);
  const next = isWanted && obstacle === undefined ? await alone(parts) : loaded;
  await writeIdentity(identityFile, { ...identity, isAlone: isWanted });
  return next;
}

async function obstacleTo({ loaded, company }: Options): Promise<string | undefined> {
  if (isEmpty(loaded)) return 'this member has no data to go on with';
  const other = await company();
  return other === undefined ? undefined : `${other} runs, and may have what this member lacks. ${HOW}`;
}

/** It founds a cluster or joins one at this start. Alone it would be a second cluster, without data. */
function isEmpty({ applied, entries, logStart, hardState }: LoadedMember): boolean {
  return hardState.term === 0 && entries.length === 0 && applied.index === logStart.index;
}

async function alone({ store, loaded, members, logger }: Options): Promise<LoadedMember> {
  const { memberId, boot, entries, logStart } = loaded;
  const term = loaded.hardState.term + 1;
  // The log may add members that the state on the disk has not heard of yet.
  const logged = entries.flatMap((one) => (one.kind === 'conf' ? membersOf(one.conf) : []));
  const others = [...new Set([...members, ...logged])].filter((id) => id !== memberId).sort(compareBigints);
  const removals = others.map(
    (id): ChangeMemberCommand => ({ kind: 'changeMember', change: 'remove', id, peerUrls: [] }),
  );
  const [first] = removals;
  const commands: readonly Command[] =
    first === undefined ? [] : [{ kind: 'raiseLevel', level: levelOf(first) }, ...removals];
  const entry: Entry = {
    kind: 'conf',
    term,
    index: (entries.at(-1)?.index ?? logStart.index) + 1,
    data: encodeBatch(commands.map((command) => encodeCommand({ member: memberId, boot, seq: 0 }, command))),
    conf: { voters: [memberId], learners: [] },
  };
  const hardState = { ...loaded.hardState, term, vote: memberId };
  await store.save({ hardState, entries: [entry] }, { sync: true });
  logger.warn('this member is the only one of its cluster from now on', { removed: others });
  return { ...loaded, hardState, entries: [...entries, entry] };
}
