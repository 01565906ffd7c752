/** The Overview. It shows what `quoratectl doctor` shows. */
import {
  collectClusterView,
  collectedMembers,
  formatConclusion,
  formatSize,
  pluralize,
  runChecks,
} from '../../ctl/inspect/index.js';
import { facts, notice } from './blocks.js';
import { sampleOf } from './charts.js';
import { findingNotices } from './findings.js';
import type { View } from './request.js';

const FINDINGS_MAX = 20;

export const overview: View = async ({ cluster, access }) => {
  const view = await collectClusterView(cluster, collectedMembers);
  const findings = runChecks(view);
  const level = findings[0]?.level ?? 'hint';
  const own = view.members.find(({ status }) => status !== undefined)?.report;
  const omitted = findings.length - FINDINGS_MAX;
  return {
    title: 'Overview',
    blocks: [
      notice(level === 'hint' ? 'good' : level, formatConclusion(view, findings)),
      ...findingNotices(findings.slice(0, FINDINGS_MAX)),
      ...(omitted > 0 ? [notice('neutral', `\`quoratectl doctor\` lists ${pluralize(omitted, 'more finding')}.`)] : []),
      sampleOf(view.members, access.lockWaiters()),
      facts({
        Revision: own?.header.revision,
        'Raft term': own?.header.raftTerm,
        Sessions: own?.sessions,
        Data:
          own && `${formatSize(own.quotaUsedBytes)}${own.quotaBytes > 0 ? ` of ${formatSize(own.quotaBytes)}` : ''}`,
        Release: own?.version,
      }),
    ],
  };
};
