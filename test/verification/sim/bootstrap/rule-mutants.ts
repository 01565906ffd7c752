/** One deliberate bug for each rule in server/bootstrap/rules, and the violation that the enumeration must report. */
import type { Replacement } from '../mutants/mutant.ts';
import type { SCENARIOS } from './scenarios.ts';

interface RuleMutant extends Replacement {
  readonly bug: string;
  readonly scenario: keyof typeof SCENARIOS;
  readonly violation: string;
}

const MAJORITY = 'by default, only one history ever accepts writes';
const DOCUMENTED = 'the documented procedures end with all members in one cluster';
const ETCD = "etcd's procedure forms one cluster in every start order";
const INTACT = 'a restored member gives way to an intact majority';
const STALE = 'one stale member stops no restored cluster';

const SECOND = 'a second history accepts writes';
const TWO = 'two clusters keep accepting writes';
const LEFT_OUT = 'a member is not in the serving cluster';
const NONE = 'no cluster serves';
const LOST = 'a member votes with a lost disk';

export const RULE_MUTANTS: readonly RuleMutant[] = [
  {
    bug: 'an initial member with a new disk resumes its bootstrap',
    file: 'bootstrap-rules.ts',
    find: ' && answer.bootstrapDisks.get(memberId) === disk',
    replace: '',
    scenario: MAJORITY,
    violation: LOST,
  },
  {
    bug: 'an empty member never notices the cluster that knows it',
    file: 'bootstrap-rules.ts',
    find: 'knows(answer, question) ||',
    replace: '',
    scenario: DOCUMENTED,
    violation: LEFT_OUT,
  },
  {
    bug: 'a joining member takes the ID of one that has run',
    file: 'join-rules.ts',
    find: " && name === ''",
    replace: '',
    scenario: MAJORITY,
    violation: LOST,
  },
  {
    bug: 'a start may contradict the import',
    file: 'restore-rules.ts',
    find: 'restore.isImport ?',
    replace: 'false ?',
    scenario: 'an import whose members contradict the flags never serves',
    violation: 'a cluster accepts writes',
  },
  {
    bug: 'a restored member never joins',
    file: 'restore-rules.ts',
    find: 'joinable.length > 0',
    replace: 'false',
    scenario: DOCUMENTED,
    violation: LEFT_OUT,
  },
  {
    bug: 'a member that has begun to join may found',
    file: 'restore-rules.ts',
    find: 'if (isJoining)',
    replace: 'if (false)',
    scenario: 'any disks end in at most one cluster',
    violation: 'founds a cluster on discarded data',
  },
  {
    bug: 'restored members do not vote',
    file: 'restore-rules.ts',
    find: 'first !== undefined',
    replace: 'false',
    scenario: DOCUMENTED,
    violation: LEFT_OUT,
  },
  {
    bug: 'a member forgets its vote',
    file: 'restore-rules.ts',
    find: 'restore.vote !== undefined',
    replace: 'restore.vote !== undefined && described.some(({ name }) => name === restore.vote.name)',
    scenario: DOCUMENTED,
    violation: SECOND,
  },
  {
    bug: 'a vote is never withdrawn',
    file: 'restore-rules.ts',
    find: 'if (hasGivenUp)',
    replace: 'if (false)',
    scenario: ETCD,
    violation: LEFT_OUT,
  },
  {
    bug: 'a vote for another member counts',
    file: 'restore-rules.ts',
    find: 'description.vote === clusterId',
    replace: 'true',
    scenario: DOCUMENTED,
    violation: SECOND,
  },
  {
    bug: 'a founder ignores an undecided restored member',
    file: 'restore-rules.ts',
    find: 'if (id === restore.restoreId)',
    replace: 'if (false)',
    scenario: ETCD,
    violation: LEFT_OUT,
  },
  {
    bug: 'a founder ignores a member that loads its data',
    file: 'restore-rules.ts',
    find: 'if (id === FOUNDED)',
    replace: 'if (false)',
    scenario: ETCD,
    violation: LEFT_OUT,
  },
  {
    bug: '--wait-for-majority is satisfied by one member',
    file: 'restore-rules.ts',
    find: 'isMajority(agreeing, total)',
    replace: 'true',
    scenario: MAJORITY,
    violation: SECOND,
  },
  {
    bug: 'an empty member counts as a vote',
    file: 'restore-rules.ts',
    find: 'isMajority(1 + voters.length, total)',
    replace: 'isAgreed',
    scenario: DOCUMENTED,
    violation: SECOND,
  },
  {
    bug: 'a majority of votes waits for the lost first member',
    file: 'restore-rules.ts',
    find: 'isMajority(1 + voters.length, total)',
    replace: 'false',
    scenario: DOCUMENTED,
    violation: LEFT_OUT,
  },
  {
    bug: 'empty members do not count for the majority',
    file: 'restore-rules.ts',
    find: ' + empty.length',
    replace: '',
    scenario: DOCUMENTED,
    violation: LEFT_OUT,
  },
  {
    bug: 'no response counts as a refusal',
    file: 'restore-rules.ts',
    find: "(connection === 'silent' && name > restore.name)",
    replace: "connection === 'silent'",
    scenario: ETCD,
    violation: SECOND,
  },
  {
    bug: 'a refusal does not count as stopped',
    file: 'restore-rules.ts',
    find: "connection === 'refused' ||",
    replace: '',
    scenario: 'a restored member serves alone if the others refuse connections',
    violation: NONE,
  },
  {
    bug: 'a member that was restored alone waits for its peers',
    file: 'restore-rules.ts',
    find: "return restore.waitsFor === 'none'",
    replace: 'return false',
    scenario: 'a member that was restored alone serves although the others are silent',
    violation: NONE,
  },
  {
    bug: 'a stale member keeps a restored member from founding',
    file: 'restore-rules.ts',
    find: 'canServe(description, others)',
    replace: 'true',
    scenario: STALE,
    violation: NONE,
  },
  {
    bug: 'a provisional cluster ignores the named members',
    file: 'guard-rules.ts',
    find: '!hasMovedOn || isRelated(peer)',
    replace: 'false',
    scenario: INTACT,
    violation: TWO,
  },
  {
    bug: 'a guarded member ignores the peers that dial it',
    file: 'guard-rules.ts',
    find: 'callers.filter(isRelated)',
    replace: '[]',
    scenario: INTACT,
    violation: TWO,
  },
  {
    bug: 'a stopped member forgets the conflict',
    file: 'guard-rules.ts',
    find: 'guard?.conflict !== undefined && !isConfirmed',
    replace: 'false',
    scenario: INTACT,
    violation: 'a stopped member serves again',
  },
  {
    bug: 'a minority confirms a cluster',
    file: 'guard-rules.ts',
    find: 'started.length), guard.members.length)',
    replace: 'started.length), 1)',
    scenario: INTACT,
    violation: TWO,
  },
  {
    bug: 'a cluster is never confirmed',
    file: 'guard-rules.ts',
    find: '&& hasGrown(guard, member)',
    replace: '&& false',
    scenario: DOCUMENTED,
    violation: 'the cluster stays provisional',
  },
  {
    bug: 'a stale member stops a provisional cluster',
    file: 'guard-rules.ts',
    find: "guard?.origin !== 'bootstrap' ||",
    replace: '',
    scenario: STALE,
    violation: 'a member has stopped',
  },
  {
    bug: 'a second bootstrap tolerates a member of the earlier cluster',
    file: 'guard-rules.ts',
    find: "guard?.origin !== 'bootstrap' ||",
    replace: 'true ||',
    scenario: 'the only initial member gives way to any member of its earlier cluster',
    violation: 'the new cluster runs beside',
  },
  {
    bug: 'a second bootstrap ignores the cluster that has added its member again',
    file: 'guard-rules.ts',
    find: ' || wasInitial',
    replace: '',
    scenario: 'the only initial member gives way to any member of its earlier cluster',
    violation: 'the new cluster runs beside',
  },
];

const CLIENT = '../../../client/core/cluster-rule.ts';
const HANDSHAKE = '../../rpc/peer/peer-frames.ts';

/** The bugs that lifetime.ts must report. */
export const LIFETIME_MUTANTS: readonly Omit<RuleMutant, 'scenario'>[] = [
  {
    bug: 'a restart forgets the removal',
    file: 'removal-rules.ts',
    find: 'identity.isRemoved === true',
    replace: 'false',
    violation: 'a removed member serves again',
  },
  {
    bug: 'a removed member ignores --force-new-cluster',
    file: 'removal-rules.ts',
    find: 'if (isForced)',
    replace: 'if (isForced && !identity.isRemoved)',
    violation: 'a member cannot be recovered',
  },
  {
    bug: 'a forced cluster does not report the removal to former members',
    file: HANDSHAKE,
    find: "=== 'forced'",
    replace: "=== 'never'",
    violation: 'a removed member keeps running',
  },
  {
    bug: 'a restored cluster removes the members of its source',
    file: HANDSHAKE,
    find: "=== 'forced'",
    replace: '!== undefined',
    violation: 'a healthy member stops',
  },
  {
    bug: 'the cluster ID follows from the flags',
    file: 'bootstrap-rules.ts',
    find: '!seedsClusterId(bootstrapDisks)',
    replace: 'true',
    violation: 'a client uses two histories',
  },
  {
    bug: 'a forced recovery keeps the cluster ID',
    file: 'removal-rules.ts',
    find: "successorId(identity.clusterId, 'forced', random)",
    replace: 'identity.clusterId',
    violation: 'a client uses two histories',
  },
  {
    bug: 'a client ignores the members of its cluster',
    file: CLIENT,
    find: 'if (sightings.some(mayBeOwn)) return own.clusterId;',
    replace: '',
    violation: 'a client leaves a cluster that responds',
  },
  {
    bug: 'a client follows any cluster',
    file: CLIENT,
    find: 'hasReplaced(own, id, sightings)',
    replace: 'true',
    violation: 'has not replaced its own',
  },
  {
    bug: 'a client follows no cluster',
    file: CLIENT,
    find: 'hasReplaced(own, id, sightings)',
    replace: 'false',
    violation: 'does not follow the replacement',
  },
  {
    bug: 'a client returns to the members that a forced recovery has removed',
    file: CLIENT,
    find: "=== 'forced'",
    replace: "=== 'never'",
    violation: 'has not replaced its own',
  },
];
