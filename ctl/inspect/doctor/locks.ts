/** Lock checks: deadlocks, name conflicts, holders that stopped renewing their lease, and long holds. */
import { type Deadlock, deadlockText } from '../deadlocks.ts';
import { describeClient, isExpiring } from '../grants.ts';
import { conflictText, type NameConflict } from '../name-conflicts.ts';
import { formatDuration } from '../../core/duration.ts';
import { suggest } from '../../output/suggestion.ts';
import { encodeName, pluralize } from '../../output/text.ts';
import { type Finding, shortName, type Subject } from './finding.ts';
import type { HeldLease, ClusterView } from './cluster-view.ts';

const HOUR_MS = 3_600_000;
/** A lease with less than this fraction of its TTL left is overdue, because clients renew after a third of the TTL. */
const OVERDUE_SHARE = 0.5;
/** One mistake in a program can affect any number of names, so only the first conflicts are reported. */
const CONFLICTS_MAX = 10;

export function lockFindings({ queues, deadlocks, leases, conflicts }: ClusterView): readonly Finding[] {
  return [
    ...deadlocks.map(
      (deadlock): Finding => ({
        level: 'warning',
        code: 'waiting-circle',
        headline: `possible deadlock of ${pluralize(deadlock.length, 'client')}`,
        subjects: deadlock.map(lockSubject),
        what: `possible deadlock: ${deadlockText(deadlock)}`,
        effect: `these clients wait ${waitText(deadlock)}, unless one of them times out or releases its lock`,
        advice: `release one of the locks with ${deadlock.map(forceText).join(' or ')}, and make the programs acquire their locks together with multiLock`,
      }),
    ),
    ...conflicts.slice(0, CONFLICTS_MAX).map(mixedKinds),
    ...leases.filter(isOverdue).map(stuckHolder),
    ...queues
      // It is normal for election candidates and the standby consumers of a feed to wait for a long time.
      .filter(({ kind }) => kind !== 'election' && kind !== 'feed')
      // The application has chosen how long an expiring lock lasts.
      .filter(({ granted }) => !granted.some(isExpiring))
      .filter(({ waitingCount, granted: [holder] }) => waitingCount > 0 && (holder?.ageMs ?? 0) > HOUR_MS)
      .map(
        ({ kind, name, fullName, waitingCount, granted: [holder] }): Finding => ({
          level: 'warning',
          code: 'long-hold',
          headline: `${shortName(name)} has been held for ${formatDuration(holder?.ageMs ?? 0)}`,
          subjects: [lockSubject({ fullName })],
          what: `${kind} ${name} has been held for ${formatDuration(holder?.ageMs ?? 0)} by ${holder && describeClient(holder)}, and has ${pluralize(waitingCount, 'waiter')}`,
          effect: 'the waiters are blocked',
          advice: `check the holder; ${suggest('locks show', [name])} shows details`,
        }),
      ),
  ];
}

function waitText(deadlock: Deadlock): string {
  const shortestMs = deadlock.reduce((min, { remainingMs = Infinity }) => Math.min(min, remainingMs), Infinity);
  return shortestMs === Infinity ? 'forever' : `until one of the locks expires in ${formatDuration(shortestMs)}`;
}

/** The finding is an advisory, because the locks may protect different resources. */
function mixedKinds(conflict: NameConflict): Finding {
  return {
    level: 'warning',
    code: 'mixed-lock-kinds',
    isAdvisory: true,
    headline: `${shortName(conflict.name)} is held as different kinds of lock`,
    subjects: conflict.uses.filter(({ kind }) => kind !== 'etcd').map(lockSubject),
    what: conflictText(conflict),
    effect: 'these holders do not exclude each other',
    advice: 'if they protect one resource, use one kind of lock in all programs; see docs/guides/other-languages.md',
  };
}

function lockSubject({ fullName }: { readonly fullName: Buffer }): Subject {
  return { kind: 'lock', name: encodeName(fullName) };
}

function isOverdue({ remainingMs, grantedMs }: HeldLease): boolean {
  return remainingMs < grantedMs * OVERDUE_SHARE;
}

function forceText({ name, token }: { readonly name: string; readonly token: number }): string {
  return suggest('locks force', [name], { token });
}

function stuckHolder({ queue, who, remainingMs, grantedMs, caller }: HeldLease): Finding {
  const { kind, name, waitingCount, granted } = queue;
  const ending =
    kind === 'election' ? suggest('elections resign', [name]) : forceText({ name, token: granted[0]?.token ?? 0 });
  const client = caller === '' ? ',' : `, a client at ${caller},`;
  return {
    level: 'warning',
    code: 'holder-stuck',
    headline: `the holder of ${shortName(name)} is unresponsive`,
    subjects: [lockSubject(queue)],
    what: `the holder of ${kind} ${name}, ${who}${client} has not renewed its lease for ${formatDuration(grantedMs - remainingMs)}: it is stopped, overloaded or disconnected`,
    effect: `${pluralize(waitingCount, 'waiter')} blocked; the lock is released in ${formatDuration(remainingMs)}, unless the holder recovers`,
    advice: `check that process, or release the lock with ${ending}`,
  };
}
