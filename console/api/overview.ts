/** The Overview. It shows what `quoratectl doctor` shows, except name conflicts, whose reads would distort its charts. */
import {
  collectClusterView,
  collectedMembers,
  type ClusterView,
  type Finding,
  summarizeMembers,
  formatSize,
  pluralize,
  runChecks,
} from '../../ctl/inspect/index.ts';
import type { Block } from '../protocol.ts';
import { facts, notice } from './blocks.ts';
import { sampleOf } from './charts.ts';
import { recentLosses } from './events.ts';
import { findingBlocks, SIZES } from './findings.ts';
import type { View } from './request.ts';

const FINDINGS_MAX = 20;

export const overview: View = async ({ cluster, access }) => {
  const view = await collectClusterView(cluster, collectedMembers);
  const findings = runChecks(view);
  const blocks = findingBlocks(findings);
  const own = view.members.find(({ status }) => status !== undefined)?.report;
  const omitted = blocks.length - FINDINGS_MAX;
  return {
    title: 'Overview',
    blocks: [
      verdictOf(view, findings),
      ...blocks.slice(0, FINDINGS_MAX),
      ...(omitted > 0 ? [notice('neutral', `\`quoratectl doctor\` lists ${pluralize(omitted, 'more finding')}.`)] : []),
      ...recentLosses(view.members),
      await sampleOf(view.members, access),
      facts({
        Revision: own?.header.revision,
        'Raft term': own?.header.raftTerm,
        Sessions: own?.sessions,
        Data: own && {
          text: `${formatSize(own.quotaUsedBytes)}${own.quotaBytes > 0 ? ` of ${formatSize(own.quotaBytes)}` : ''}, by prefix`,
          to: SIZES,
        },
        Release: own?.version,
      }),
    ],
  };
};

function verdictOf(view: ClusterView, findings: readonly Finding[]): Block {
  const text = summarizeMembers(view);
  const critical = findings.find(({ level }) => level === 'critical');
  if (critical !== undefined)
    return { kind: 'verdict', tone: 'critical', title: `Critical: ${critical.headline}`, text };
  const warnings = findings.filter(({ level }) => level === 'warning').length;
  if (warnings === 0) return { kind: 'verdict', tone: 'good', title: 'Healthy', text };
  return { kind: 'verdict', tone: 'warning', title: `Working, with ${pluralize(warnings, 'warning')}`, text };
}
