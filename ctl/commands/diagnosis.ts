/** The `status` and `doctor` commands. */
import {
  appliedOf,
  type ClusterView,
  isReachable,
  leaderOf,
  memberJson,
  type MemberView,
  roleOf,
  termOf,
} from '../doctor/cluster-view.js';
import { conclusionOf, findingsOf } from '../doctor/conclusion.js';
import type { Finding, Level } from '../doctor/finding.js';
import { collectClusterView } from '../doctor/collect.js';
import { formatDuration } from '../core/duration.js';
import { type Column, grid } from '../output/grid.js';
import type { Paint } from '../output/output.js';
import { oneLine, formatSize } from '../output/text.js';
import type { Command } from './command.js';

const colors: Readonly<Record<Level, 'red' | 'yellow' | 'faint'>> = {
  critical: 'red',
  warning: 'yellow',
  hint: 'faint',
};

export const status: Command = async ({ output, cluster }) => {
  const view = await collectClusterView(await cluster());
  const findings = findingsOf(view);
  const conclusion = conclusionOf(view, findings);
  const shown = findings.filter(({ level }) => level !== 'hint');
  await output.show({
    json: { conclusion, findings, members: view.members.map((member) => memberJson({ ...member, events: [] })) },
    items: view.members.map((member) => memberJson({ ...member, events: [] })),
    text: () =>
      [
        headline(conclusion, findings, output.paint),
        grid(statusColumns(view), view.members),
        ...shown.map(({ level, what }) => `${output.paint.with(colors[level], level)}: ${oneLine(what)}`),
      ].join('\n'),
    raw: () => view.members.map((member) => `${member.name} ${roleOf(member)}\n`).join(''),
  });
  return isCritical(findings) ? 'failed' : 'done';
};

function headline(conclusion: string, [worst]: readonly Finding[], paint: Paint): string {
  return paint.with(worst?.level === 'critical' ? 'red' : 'bold', oneLine(conclusion));
}

function isCritical(findings: readonly Finding[]): boolean {
  return findings.some(({ level }) => level === 'critical');
}

function statusColumns({ members }: ClusterView): readonly Column<MemberView>[] {
  const leader = leaderOf(members);
  const last = leader?.report?.lastIndex ?? leader?.status?.raftIndex;
  const known = (member: MemberView, text: () => string): string => (isReachable(member) ? text() : '');
  const behind = (member: MemberView): string => {
    if (last === undefined) return '';
    const entries = last - appliedOf(member);
    return `${entries > 0 ? entries : 0}`;
  };
  return [
    { title: 'MEMBER', of: ({ name }) => name },
    { title: 'ROLE', of: roleOf },
    { title: 'TERM', of: (member) => known(member, () => `${termOf(member)}`) },
    { title: 'APPLIED', of: (member) => known(member, () => `${appliedOf(member)}`) },
    { title: 'BEHIND', of: (member) => known(member, () => behind(member)) },
    {
      title: 'DATA',
      of: (member) => known(member, () => formatSize(member.report?.dataBytes ?? member.status?.dbSize ?? 0)),
    },
    { title: 'UP', of: ({ report }) => (report === undefined ? '' : formatDuration(report.upMs)) },
    {
      title: 'RELEASE',
      of: ({ report, status: etcdStatus }) =>
        report?.version ?? (etcdStatus === undefined ? '' : `etcd ${etcdStatus.version}`),
    },
    { title: 'ADDRESS', of: ({ address }) => address },
  ];
}

/** Prints the conclusion, all findings and the evidence, in a form that can be pasted into a ticket. */
export const doctor: Command = async ({ output, cluster }) => {
  const view = await collectClusterView(await cluster());
  const findings = findingsOf(view);
  const conclusion = conclusionOf(view, findings);
  await output.show({
    json: { conclusion, findings, members: view.members.map(memberJson) },
    items: findings,
    text: () =>
      [
        headline(conclusion, findings, output.paint),
        ...findings.map((finding, place) => findingText(finding, place, output.paint)),
        evidence(view),
      ].join('\n\n'),
    raw: () => findings.map(({ level, code }) => `${level} ${code}\n`).join(''),
  });
  return isCritical(findings) ? 'failed' : 'done';
};

function findingText({ level, what, effect, advice }: Finding, place: number, paint: Paint): string {
  const head = `${place + 1}. ${paint.with(colors[level], level)}: ${oneLine(what)}`;
  const rest = [
    effect === '' ? '' : `   Effect: ${oneLine(effect)}`,
    advice === '' ? '' : `   What to do: ${oneLine(advice)}`,
  ];
  return [head, ...rest.filter((line) => line !== '')].join('\n');
}

const LAST_EVENTS = 10;

function evidence(view: ClusterView): string {
  const { members, collectedAt } = view;
  const happened = members
    .flatMap(({ name, events }) => events.map((event) => ({ ...event, by: name })))
    .toSorted((a, b) => a.wallTimeMs - b.wallTimeMs)
    .slice(-LAST_EVENTS);
  const events = happened.map(({ wallTimeMs, by, text }) =>
    oneLine(`${new Date(wallTimeMs).toISOString()} ${by}: ${text}`),
  );
  return [
    `Member status at ${new Date(collectedAt).toISOString()}:`,
    grid([...statusColumns(view), ...timingColumns], members),
    ...(events.length === 0 ? [] : ['', 'Recent events:', ...events]),
  ].join('\n');
}

const timingColumns: readonly Column<MemberView>[] = [
  { title: 'SYNC P99', of: ({ report }) => p99Text(report?.syncs) },
  { title: 'BUSY P99', of: ({ report }) => p99Text(report?.loopDelays) },
  { title: 'SESSIONS', of: ({ report }) => (report === undefined ? '' : `${report.sessions}`) },
];

function p99Text(timings: { readonly count: number; readonly p99Ms: number } | undefined): string {
  return timings === undefined || timings.count === 0 ? '' : `${timings.p99Ms.toFixed(1)}ms`;
}
