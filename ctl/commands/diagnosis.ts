/** The `status` and `doctor` commands. */
import { answers, appliedOf, leaderOf, type MemberView, type Picture, roleOf, termOf } from '../doctor/cluster-view.js';
import { conclusionOf, findingsOf } from '../doctor/conclusion.js';
import type { Finding, Level } from '../doctor/finding.js';
import { takePicture } from '../doctor/collect.js';
import { shownDuration } from '../core/duration.js';
import { type Column, grid } from '../output/grid.js';
import type { Paint } from '../output/paint.js';
import { oneLine, shownSize } from '../output/text.js';
import type { Command } from './command.js';
import { memberJson } from './member-json.js';

const colours: Readonly<Record<Level, 'red' | 'yellow' | 'faint'>> = {
  critical: 'red',
  warning: 'yellow',
  hint: 'faint',
};

export const status: Command = async ({ output, cluster }) => {
  const picture = await takePicture(await cluster());
  const findings = findingsOf(picture);
  const conclusion = conclusionOf(picture, findings);
  const shown = findings.filter(({ level }) => level !== 'hint');
  await output.show({
    json: { conclusion, findings, members: picture.members.map((member) => memberJson({ ...member, events: [] })) },
    items: picture.members.map((member) => memberJson({ ...member, events: [] })),
    text: () =>
      [
        headline(conclusion, findings, output.paint),
        grid(statusColumns(picture), picture.members),
        ...shown.map(({ level, what }) => `${output.paint.with(colours[level], level)}: ${oneLine(what)}`),
      ].join('\n'),
    raw: () => picture.members.map((member) => `${member.name} ${roleOf(member)}\n`).join(''),
  });
  return isCritical(findings) ? 'failed' : 'done';
};

function headline(conclusion: string, [worst]: readonly Finding[], paint: Paint): string {
  return paint.with(worst?.level === 'critical' ? 'red' : 'bold', oneLine(conclusion));
}

function isCritical(findings: readonly Finding[]): boolean {
  return findings.some(({ level }) => level === 'critical');
}

function statusColumns({ members }: Picture): readonly Column<MemberView>[] {
  const leader = leaderOf(members);
  const last = leader?.look?.lastIndex ?? leader?.status?.raftIndex;
  const known = (member: MemberView, text: () => string): string => (answers(member) ? text() : '');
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
      of: (member) => known(member, () => shownSize(member.look?.dataBytes ?? member.status?.dbSize ?? 0)),
    },
    { title: 'UP', of: ({ look }) => (look === undefined ? '' : shownDuration(look.upMs)) },
    {
      title: 'RELEASE',
      of: ({ look, status: said }) => look?.version ?? (said === undefined ? '' : `etcd ${said.version}`),
    },
    { title: 'ADDRESS', of: ({ address }) => address },
  ];
}

/** Prints the conclusion, all findings and the evidence, in a form that can be pasted into a ticket. */
export const doctor: Command = async ({ output, cluster }) => {
  const picture = await takePicture(await cluster());
  const findings = findingsOf(picture);
  const conclusion = conclusionOf(picture, findings);
  await output.show({
    json: { conclusion, findings, members: picture.members.map(memberJson) },
    items: findings,
    text: () =>
      [
        headline(conclusion, findings, output.paint),
        ...findings.map((finding, place) => findingText(finding, place, output.paint)),
        evidence(picture),
      ].join('\n\n'),
    raw: () => findings.map(({ level, code }) => `${level} ${code}\n`).join(''),
  });
  return isCritical(findings) ? 'failed' : 'done';
};

function findingText({ level, what, effect, advice }: Finding, place: number, paint: Paint): string {
  const head = `${place + 1}. ${paint.with(colours[level], level)}: ${oneLine(what)}`;
  const rest = [
    effect === '' ? '' : `   Effect: ${oneLine(effect)}`,
    advice === '' ? '' : `   What to do: ${oneLine(advice)}`,
  ];
  return [head, ...rest.filter((line) => line !== '')].join('\n');
}

const LAST_EVENTS = 10;

function evidence(picture: Picture): string {
  const { members, takenAt } = picture;
  const happened = members
    .flatMap(({ name, events }) => events.map((event) => ({ ...event, by: name })))
    .toSorted((a, b) => a.wallTimeMs - b.wallTimeMs)
    .slice(-LAST_EVENTS);
  const events = happened.map(({ wallTimeMs, by, text }) =>
    oneLine(`${new Date(wallTimeMs).toISOString()} ${by}: ${text}`),
  );
  return [
    `What the members say, at ${new Date(takenAt).toISOString()}:`,
    grid([...statusColumns(picture), ...timingColumns], members),
    ...(events.length === 0 ? [] : ['', 'What has happened last:', ...events]),
  ].join('\n');
}

const timingColumns: readonly Column<MemberView>[] = [
  { title: 'SYNC P99', of: ({ look }) => p99Text(look?.syncs) },
  { title: 'BUSY P99', of: ({ look }) => p99Text(look?.loopDelays) },
  { title: 'SESSIONS', of: ({ look }) => (look === undefined ? '' : `${look.sessions}`) },
];

function p99Text(timings: { readonly count: number; readonly p99Ms: number } | undefined): string {
  return timings === undefined || timings.count === 0 ? '' : `${timings.p99Ms.toFixed(1)}ms`;
}
