/** The options whose valid values depend on a second option. */
import type { OptionName, OptionValues } from './config-options.ts';

export const OPTION_PAIRS: readonly (readonly OptionName[])[] = [
  ['heartbeat-interval', 'election-timeout'],
  ['auto-compaction-mode', 'auto-compaction-retention'],
];

/** The election timeout must span several heartbeats, or one delayed packet would depose a healthy leader. */
const heartbeatsPerElectionMin = 5;

/** Returns an option and the violated rule for each pair whose values conflict. */
export function pairProblems(values: OptionValues): [OptionName, string][] {
  const heartbeat = values['heartbeat-interval'];
  const election = values['election-timeout'];
  const electionMin = heartbeat * heartbeatsPerElectionMin;
  const problems: [OptionName, string][] = [];
  if (election < electionMin) {
    const rule = `must be at least ${heartbeatsPerElectionMin} heartbeats of ${heartbeat} ms: ${electionMin} ms`;
    problems.push(['election-timeout', `${election} ms ${rule}`]);
  }
  if (values['auto-compaction-mode'] === 'revision' && 'ms' in values['auto-compaction-retention']) {
    problems.push(['auto-compaction-retention', 'must be a number of revisions with --auto-compaction-mode=revision']);
  }
  return problems;
}
