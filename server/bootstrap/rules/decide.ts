/**
 * Every decision about which cluster a member belongs to: bootstrap, join, restore, import, forced recovery, and
 * stopping after a removal or beside another cluster. The function is pure, so that test/verification/sim/bootstrap can
 * enumerate it. Its callers poll peers and write files.
 *
 * Invariant: an empty member that has seen its cluster's data elsewhere does not bootstrap. It joins or waits. Only the
 * situation `empty` leads to a bootstrap, and data-holders.ts defines when data counts as seen and as gone.
 */
import { type BootstrapDecision, decideBootstrap, type EmptyDisk } from './bootstrap-rules.ts';
import { decideGuard, type GuardDecision, type GuardedMember } from './guard-rules.ts';
import { decideJoin, type JoinDecision, type JoiningMember } from './join-rules.ts';
import { decideStart, type StartDecision, type UsedDisk } from './removal-rules.ts';
import { decideRestore, type RestoreDecision, type RestoredDisk } from './restore-rules.ts';

export type Situation = EmptyDisk | JoiningMember | RestoredDisk | GuardedMember | UsedDisk;
export type Decision = BootstrapDecision | JoinDecision | RestoreDecision | GuardDecision | StartDecision;

/** Returns a member's next step, given its disk, its flags and the latest responses of its peers. */
export function decide(situation: EmptyDisk): BootstrapDecision;
export function decide(situation: JoiningMember): JoinDecision;
export function decide(situation: RestoredDisk): RestoreDecision;
export function decide(situation: GuardedMember): GuardDecision;
export function decide(situation: UsedDisk): StartDecision;
export function decide(situation: Situation): Decision {
  switch (situation.kind) {
    case 'empty':
      return decideBootstrap(situation);
    case 'joining':
      return decideJoin(situation);
    case 'restored':
      return decideRestore(situation);
    case 'used':
      return decideStart(situation);
    case 'guarded':
      return decideGuard(situation);
  }
}
