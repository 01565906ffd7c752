/** Reports the members that serve, but could not start again from their data directory. */
import type { ClusterView } from './cluster-view.ts';
import { type Finding, memberSubjects, shortName } from './finding.ts';

export function restartFindings({ members }: ClusterView): readonly Finding[] {
  return members.flatMap(({ name, report }) => {
    if (report?.restartProblem === undefined) return [];
    return {
      level: 'critical',
      code: 'member-cannot-restart',
      headline: `${shortName(name)} could not restart`,
      subjects: memberSubjects(name),
      what: `${name} could not restart: ${report.restartProblem}`,
      effect: 'the member keeps serving, but its memory may be the last copy of the data',
      advice:
        'do not stop it. Save a backup now with `quoratectl snapshot save FILE`, and undo the change or replace the member. Find the program that changes its data directory',
    };
  });
}
