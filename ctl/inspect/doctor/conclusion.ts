/** Runs all checks, and summarizes their findings in one sentence. */
import { formatDuration } from '../../core/duration.ts';
import { pluralize } from '../../output/text.ts';
import { clusterFindings } from './clusters.ts';
import { countWarnings, type Finding, type Level } from './finding.ts';
import { loadFindings } from './load.ts';
import { lockFindings } from './locks.ts';
import { isReachable, leaderOf, type ClusterView } from './cluster-view.ts';
import { placementFindings } from './placement.ts';
import { resourceFindings } from './resources.ts';
import { quorumFindings } from './quorum.ts';
import { restartFindings } from './restart.ts';
import { workFindings } from './work.ts';

const levels: readonly Level[] = ['critical', 'warning', 'hint'];
/** The findings whose `what` is too long for the conclusion line. Scripts may match that line, so it must not change. */
const CONCLUDED_BY_HEADLINE = new Set(['other-cluster', 'no-leader', 'no-space']);

/** Returns the findings of all checks, the most severe first. */
export function runChecks(view: ClusterView): readonly Finding[] {
  const checks = [
    clusterFindings,
    restartFindings,
    quorumFindings,
    resourceFindings,
    loadFindings,
    lockFindings,
    workFindings,
    placementFindings,
  ];
  const findings = checks.flatMap((check) => check(view));
  return findings.toSorted((a, b) => levels.indexOf(a.level) - levels.indexOf(b.level));
}

export function formatConclusion(view: ClusterView, findings: readonly Finding[]): string {
  const [worst] = findings;
  if (worst?.level === 'critical')
    return `CRITICAL: ${CONCLUDED_BY_HEADLINE.has(worst.code) ? worst.headline : worst.what}`;
  const warnings = countWarnings(findings);
  const state = warnings === 0 ? 'Healthy' : `Working, with ${pluralize(warnings, 'warning')}`;
  return `${state}: ${summarizeMembers(view)}`;
}

export function summarizeMembers({ members, collectedAt }: ClusterView): string {
  const leader = leaderOf(members);
  const reachable = members.filter(isReachable).length;
  const count = `${reachable} of ${pluralize(members.length, 'member')} reachable`;
  if (leader === undefined) return `${count}, no leader`;
  const since = leader.events.findLast(({ kind }) => kind === 'leader-known')?.wallTimeMs;
  const forMs = since === undefined ? undefined : Math.max(0, collectedAt - since);
  return `${count}, ${leader.name} ${forMs === undefined ? 'is the leader' : `has been the leader for ${formatDuration(forMs)}`}`;
}
