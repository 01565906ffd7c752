/** Runs all checks, and summarizes their findings in one sentence. */
import { shownDuration } from '../core/duration.js';
import { counted } from '../output/text.js';
import { type Finding, worstFirst } from './finding.js';
import { loadFindings } from './load.js';
import { lockFindings } from './locks.js';
import { answers, leaderOf, type Picture } from './cluster-view.js';
import { resourceFindings } from './resources.js';
import { voteFindings } from './quorum.js';

export function findingsOf(picture: Picture): readonly Finding[] {
  return worstFirst([
    ...voteFindings(picture),
    ...resourceFindings(picture),
    ...loadFindings(picture),
    ...lockFindings(picture),
  ]);
}

export function conclusionOf(picture: Picture, findings: readonly Finding[]): string {
  const [worst] = findings;
  if (worst?.level === 'critical') return `CRITICAL: ${worst.headline ?? worst.what}`;
  const warnings = findings.filter(({ level }) => level === 'warning').length;
  const state = warnings === 0 ? 'Healthy' : `Working, with ${counted(warnings, 'warning')}`;
  return `${state}: ${standingOf(picture)}`;
}

function standingOf({ members, takenAt }: Picture): string {
  const leader = leaderOf(members);
  const there = members.filter(answers).length;
  const count = `${there} of ${counted(members.length, 'member')} ${there === 1 ? 'answers' : 'answer'}`;
  if (leader === undefined) return `${count}, and nobody leads`;
  const since = leader.events.findLast(({ kind }) => kind === 'leader-known')?.wallTimeMs;
  const forMs = since === undefined ? undefined : Math.max(0, takenAt - since);
  return `${count}, ${leader.name} ${forMs === undefined ? 'leads' : `has led for ${shownDuration(forMs)}`}`;
}
