/** The `status` and `doctor` commands. */
import {
  appliedOf,
  type ClusterView,
  leaderOf,
  memberJson,
  type MemberView,
  roleOf,
  termOf,
} from '../inspect/doctor/cluster-view.ts';
import { formatConclusion, runChecks } from '../inspect/doctor/conclusion.ts';
import { countWarnings, type Finding, type Level } from '../inspect/doctor/finding.ts';
import { collectClusterView, type ExtraCheck } from '../inspect/doctor/collect.ts';
import { UNDIALABLE } from '../inspect/doctor/quorum.ts';
import { retentionText } from '../inspect/doctor/space.ts';
import { eventText, mergeEvents } from '../inspect/events.ts';
import { formatDuration } from '../core/duration.ts';
import { type Column, grid } from '../output/grid.ts';
import type { Color, Output } from '../output/output.ts';
import { oneLine } from '../../common/control-characters.ts';
import { formatSize } from '../output/text.ts';
import type { Call, Command } from './command.ts';

const colors: Readonly<Record<Level, Color>> = {
  critical: 'red',
  warning: 'yellow',
  hint: 'dim',
};

export const status: Command = async (call) => {
  const { view, findings, conclusion, headline, exit } = await diagnose(call, []);
  const members = view.members.map((member) => memberJson({ ...member, events: [] }));
  const shown = findings.filter(({ level, code }) => level !== 'hint' || code === UNDIALABLE);
  return {
    json: { conclusion, findings, members },
    items: members,
    text: () =>
      [
        headline,
        grid(statusColumns(view), view.members),
        ...shown.map((finding) => findingLine(finding, call.output)),
      ].join('\n'),
    raw: () => view.members.map((member) => `${member.name} ${roleOf(member)}\n`).join(''),
    exit,
  };
};

async function diagnose({ output, cluster }: Call, checks: readonly ExtraCheck[]) {
  const view = await collectClusterView(await cluster(), undefined, checks);
  const findings = runChecks(view);
  const conclusion = formatConclusion(view, findings);
  const isCritical = findings.some(({ level }) => level === 'critical');
  const headline = output.paint(isCritical ? 'red' : 'bold', oneLine(conclusion));
  return { view, findings, conclusion, headline, exit: isCritical ? 'failed' : 'done' } as const;
}

function findingLine({ level, what }: Finding, output: Output): string {
  return `${output.paint(colors[level], level)}: ${oneLine(what)}`;
}

function statusColumns({ members }: ClusterView): readonly Column<MemberView>[] {
  const leader = leaderOf(members);
  const last = leader?.report?.lastIndex ?? leader?.status?.raftIndex;
  const ifKnown = (of: Column<MemberView>['of']) => (member: MemberView) =>
    (member.report ?? member.status) === undefined ? '' : of(member);
  return [
    { title: 'MEMBER', of: ({ name }) => name },
    { title: 'ROLE', of: roleOf },
    { title: 'TERM', of: ifKnown(termOf) },
    { title: 'APPLIED', of: ifKnown(appliedOf) },
    { title: 'BEHIND', of: ifKnown((member) => (last === undefined ? '' : Math.max(0, last - appliedOf(member)))) },
    { title: 'DATA', of: ifKnown((member) => formatSize(member.report?.dataBytes ?? member.status?.dbSize ?? 0)) },
    { title: 'UP', of: ({ report }) => report && formatDuration(report.upMs) },
    {
      title: 'RELEASE',
      of: ({ report, status: etcdStatus }) =>
        report?.version ?? (etcdStatus === undefined ? '' : `etcd ${etcdStatus.version}`),
    },
    { title: 'ADDRESS', of: ({ address }) => address },
  ];
}

/** Prints the conclusion, all findings and the evidence, in a form that can be pasted into a ticket. */
export const doctor: Command = async (call) => {
  const { view, findings, conclusion, headline, exit } = await diagnose(call, ['work', 'names']);
  const isStrictFailure = call.opts.has('strict') && countWarnings(findings) > 0;
  return {
    json: { conclusion, findings, members: view.members.map(memberJson) },
    items: findings,
    text: () =>
      [
        headline + advisorySuffix(findings),
        ...findings.map((finding, place) => `${place + 1}. ${findingLine(finding, call.output)}${adviceText(finding)}`),
        evidence(view),
      ].join('\n\n'),
    raw: () => findings.map(({ level, code }) => `${level} ${code}\n`).join(''),
    exit: isStrictFailure ? 'failed' : exit,
  };
};

/** The count follows the conclusion and avoids the word "warning", because scripts match both. */
function advisorySuffix(findings: readonly Finding[]): string {
  const count = findings.filter(({ isAdvisory }) => isAdvisory).length;
  const isCritical = findings[0]?.level === 'critical';
  if (count === 0 || isCritical) return '';
  return `; ${count} ${count === 1 ? 'advisory' : 'advisories'}`;
}

function adviceText({ effect, advice }: Finding): string {
  const line = (label: string, text: string): string => (text === '' ? '' : `\n   ${label}: ${oneLine(text)}`);
  return line('Effect', effect) + line('What to do', advice);
}

const LAST_EVENTS = 10;

const isLostLock = (kind: string): boolean => kind.startsWith('grant');

function evidence(view: ClusterView): string {
  const { members, collectedAt } = view;
  const history = retentionText(members);
  const all = mergeEvents(members);
  // Compactions, failing items and lost locks can be frequent, and would displace an alarm or an election.
  const isFrequent = (kind: string): boolean =>
    ['history-compacted', 'items-failing'].includes(kind) || isLostLock(kind);
  const newest = new Map(all.map((event) => [event.kind, event]));
  const happened = all
    .filter((event) => !isFrequent(event.kind) || newest.get(event.kind) === event)
    .slice(-LAST_EVENTS);
  const events = happened.map((event) => {
    // The names in other events are those of users and roles, which do not belong in a ticket.
    const text = isLostLock(event.kind) ? eventText(event) : event.text;
    return oneLine(`${new Date(event.wallTimeMs).toISOString()} ${event.members.toSorted().join()}: ${text}`);
  });
  return [
    `Member status at ${new Date(collectedAt).toISOString()}:`,
    grid([...statusColumns(view), ...timingColumns], members),
    ...(history === undefined ? [] : [`History reaches back ${history}.`]),
    ...(events.length === 0 ? [] : ['', 'Recent events:', ...events]),
    ...(all.some(({ kind }) => isLostLock(kind)) ? ['`quoratectl events` lists all lost locks by name.'] : []),
  ].join('\n');
}

const timingColumns: readonly Column<MemberView>[] = [
  { title: 'SYNC P99', of: ({ report }) => p99Text(report?.syncs) },
  { title: 'BUSY P99', of: ({ report }) => p99Text(report?.loopDelays) },
  { title: 'SESSIONS', of: ({ report }) => report?.sessions },
];

function p99Text(timings: { readonly count: number; readonly p99Ms: number } | undefined): string {
  return timings === undefined || timings.count === 0 ? '' : `${timings.p99Ms.toFixed(1)}ms`;
}
