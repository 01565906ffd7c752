/** Lock checks: deadlocks, holders that stopped renewing their lease, and locks that are held for a long time. */
import { circleText } from '../cluster/deadlocks.js';
import { whoIs } from '../cluster/grants.js';
import { shownDuration } from '../core/duration.js';
import { counted, shellWord } from '../output/text.js';
import type { Finding } from './finding.js';
import type { HeldLease, Picture } from './cluster-view.js';

const HOUR_MS = 3_600_000;
/** A lease with less than this fraction of its TTL left is overdue, because clients renew after a third of the TTL. */
const OVERDUE_SHARE = 0.5;

export function lockFindings({ queues = [], circles, leases }: Picture): readonly Finding[] {
  return [
    ...circles.map(
      (circle): Finding => ({
        level: 'warning',
        code: 'waiting-circle',
        what: `a circle of locks: ${circleText(circle)}`,
        effect: 'unless one of them gives up, they wait for ever',
        advice: `take one of these locks away with ${circle.map(forceText).join(' or ')}, and let the programs take all their locks at once`,
      }),
    ),
    ...leases.filter(isOverdue).map(stuckHolder),
    ...queues
      // It is normal for election candidates to wait for a long time.
      .filter(({ kind }) => kind !== 'election')
      .filter(({ waitingCount, granted: [holder] }) => waitingCount > 0 && (holder?.ageMs ?? 0) > HOUR_MS)
      .map(
        ({ kind, name, waitingCount, granted: [holder] }): Finding => ({
          level: 'warning',
          code: 'long-hold',
          what: `${kind} ${name} has been held for ${shownDuration(holder?.ageMs ?? 0)} by ${holder && whoIs(holder)}, and ${counted(waitingCount, 'waits', 'wait')}`,
          effect: 'whoever waits does not get on',
          advice: `ask the holder; \`quoratectl locks show ${shellWord(name)}\` says more`,
        }),
      ),
  ];
}

function isOverdue({ remainingMs, grantedMs }: HeldLease): boolean {
  return remainingMs < grantedMs * OVERDUE_SHARE;
}

function forceText({ name, token }: { readonly name: string; readonly token: number }): string {
  return `\`quoratectl locks force ${shellWord(name)} --token ${token}\``;
}

function stuckHolder({ queue, who, remainingMs, grantedMs, caller }: HeldLease): Finding {
  const { kind, name, waitingCount, granted } = queue;
  const ending =
    kind === 'election'
      ? `\`quoratectl elections resign ${shellWord(name)}\``
      : forceText({ name, token: granted[0]?.token ?? 0 });
  const client = caller === '' ? ',' : `, a client at ${caller},`;
  return {
    level: 'warning',
    code: 'holder-stuck',
    what: `the holder of ${kind} ${name}, ${who}${client} has not renewed its lease for ${shownDuration(grantedMs - remainingMs)}: it is stopped, busy or cut off`,
    effect: `${counted(waitingCount, 'waits', 'wait')}; the lock is free in ${shownDuration(remainingMs)}, unless it comes back`,
    advice: `look at that process, or end its hold with ${ending}`,
  };
}
