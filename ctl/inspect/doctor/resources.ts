/** Checks certificates, clocks, versions, voters and the members' own warnings. */
import { DATA_LEFT_BEHIND, parseFinding } from '../../../common/member-findings.ts';
import { formatDuration } from '../../core/duration.ts';
import { pluralize } from '../../output/text.ts';
import { type Finding, CERTIFICATE_ADVICE, memberSubjects, shortName } from './finding.ts';
import { isReachable, type MemberView, type ClusterView, votersOf } from './cluster-view.ts';
import { spaceFindings } from './space.ts';

const MINUTE_MS = 60_000;
const DAY_MS = 86_400_000;
const CERTIFICATE_DAYS = 30;
/** The clock offset between two members from which `doctor` warns. */
const CLOCKS_MS = 500;
/** How long after a member's removal `doctor` still reports it. */
const REMOVED_MS = 3_600_000;

export function resourceFindings({ members, collectedAt }: ClusterView): readonly Finding[] {
  return [
    ...spaceFindings(members),
    ...members.map((member) => certificate(member, collectedAt)),
    clocks(members),
    versions(members),
    votes(members),
    ...removals(members, collectedAt),
    ...ownWarnings(members),
    ...advisories(members),
  ].filter((finding) => finding !== undefined);
}

function certificate({ name, report }: MemberView, collectedAt: number): Finding | undefined {
  if (report === undefined || report.certificateEndsMs === 0) return undefined;
  const leftMs = report.certificateEndsMs - collectedAt;
  if (leftMs > CERTIFICATE_DAYS * DAY_MS) return undefined;
  const isOver = leftMs <= 0;
  return {
    level: isOver ? 'critical' : 'warning',
    code: isOver ? 'certificate-expired' : 'certificate-ends',
    headline: `the certificate of ${shortName(name)} ${isOver ? 'has expired' : 'expires soon'}`,
    subjects: memberSubjects(name),
    what: isOver
      ? `the certificate of ${name} expired ${formatDuration(-leftMs)} ago`
      : `the certificate of ${name} expires in ${formatDuration(leftMs)}`,
    effect: `clients or peers ${isOver ? '' : 'will then '}refuse to connect to this member`,
    advice: CERTIFICATE_ADVICE,
  };
}

function clocks(members: readonly MemberView[]): Finding | undefined {
  const known = members.flatMap(({ name, clock }) => (clock === undefined ? [] : [{ name, ...clock }]));
  const sorted = known.toSorted((a, b) => a.aheadMs - b.aheadMs);
  const first = sorted[0];
  const last = sorted.at(-1);
  if (first === undefined || last === undefined) return undefined;
  const apartMs = last.aheadMs - first.aheadMs - last.errorMs - first.errorMs;
  if (apartMs < CLOCKS_MS) return undefined;
  return {
    level: 'warning',
    code: 'clocks-apart',
    headline: `the members' clocks differ by ${formatDuration(apartMs)}`,
    subjects: memberSubjects(last.name, first.name),
    what: `the clock of ${last.name} is at least ${formatDuration(apartMs)} ahead of the clock of ${first.name}`,
    effect:
      'rate limits, job delays and schedules are only right while a majority of the clocks is; locks and leases are not affected',
    advice: 'synchronize both clocks with NTP',
  };
}

function versions(members: readonly MemberView[]): Finding | undefined {
  const found = namesBy(members, ({ report }) => (report === undefined ? [] : [report.version]));
  if (found.size < 2) return undefined;
  const shown = [...found].map(([version, names]) => `${version} (${names.join(', ')})`);
  return {
    level: 'hint',
    code: 'mixed-releases',
    headline: 'the members run different versions',
    what: `the members run different versions: ${shown.join(', ')}`,
    effect: 'new features stay disabled until all members are upgraded',
    advice: 'finish the upgrade',
  };
}

function votes(members: readonly MemberView[]): Finding | undefined {
  const count = votersOf(members).length;
  if (count % 2 === 1 || !members.every(isReachable)) return undefined;
  return {
    level: 'hint',
    code: 'even-voters',
    headline: 'the cluster has an even number of voters',
    what: `the cluster has ${count} voters`,
    effect: `it tolerates no more failures (${count / 2 - 1}) than a cluster of ${count - 1}, and every write needs a larger quorum`,
    advice: `add a member, or remove one`,
  };
}

/** Reports recently removed members. The operator may not know of the removal, or that no replacement was added. */
function removals(members: readonly MemberView[], collectedAt: number): readonly Finding[] {
  const changes = members.flatMap(({ events }) => events.filter(({ kind }) => kind === 'member-changed'));
  const joinedAt = Math.max(
    0,
    ...changes.filter(({ text }) => parseFinding('member-joined', text)).map(({ wallTimeMs }) => wallTimeMs),
  );
  const reported = changes
    .filter(({ text }) => parseFinding('member-removed', text))
    .filter(({ wallTimeMs }) => collectedAt - wallTimeMs < REMOVED_MS);
  const latest = new Map(reported.map(({ text, wallTimeMs }) => [text, wallTimeMs]));
  const voters = votersOf(members).length;
  return [...latest].map(([text, at]) => ({
    level: 'hint',
    code: 'member-removed',
    headline: 'a member was removed from the cluster',
    what: `${text} ${agoText(collectedAt - at)}`,
    effect: `${voters === 1 ? '1 voter is' : `${voters} voters are`} left: the cluster tolerates ${pluralize(Math.floor((voters - 1) / 2), 'failure')}`,
    advice: joinedAt >= at ? '' : 'to add a replacement: `quoratectl members add URL`',
  }));
}

function agoText(ms: number): string {
  return ms < MINUTE_MS ? 'just now' : `${formatDuration(ms - (ms % MINUTE_MS))} ago`;
}

/** Member warnings that are not repeated, because other checks report the same problem in more detail. */
const COVERED = ['no-leader', 'second-cluster', 'low-quota', 'low-memory', 'low-disk', 'low-inodes'] as const;

function ownWarnings(members: readonly MemberView[]): readonly Finding[] {
  return [...namesBy(members, ({ report, status }) => report?.warnings ?? status?.warnings ?? [])]
    .filter(([text]) => !COVERED.some((code) => parseFinding(code, text)))
    .map(([text, names]) => ({
      level: 'warning',
      code: 'member-warns',
      headline: `${names.length === 1 ? shortName(names.join()) : `${names.length} members`} reported a warning`,
      subjects: names.flatMap((name) => memberSubjects(name)),
      what: `${names.join(', ')}: ${text}`,
      effect: '',
      advice: '',
    }));
}

/** Returns one finding for each advisory, with all members that report it. */
function advisories(members: readonly MemberView[]): readonly Finding[] {
  const reported = members.flatMap(({ name, report }) =>
    (report?.advisories ?? []).map((advisory) => ({ name, advisory, key: JSON.stringify(advisory) })),
  );
  return [...new Map(reported.map(({ key, advisory }) => [key, advisory]))].map(([key, { problem, ...advisory }]) => {
    const names = reported.filter((one) => one.key === key).map(({ name }) => name);
    const isCritical = advisory.code === DATA_LEFT_BEHIND;
    return {
      level: isCritical ? 'critical' : 'warning',
      ...advisory,
      headline: problem,
      subjects: memberSubjects(...names),
      what: `${names.join(', ')}: ${problem}`,
      ...(!isCritical && { isAdvisory: true }),
    };
  });
}

/** Groups the names of the members by each text that `textsOf` returns for them. */
function namesBy(members: readonly MemberView[], textsOf: (member: MemberView) => readonly string[]) {
  const names = new Map<string, string[]>();
  for (const member of members) {
    for (const text of textsOf(member)) names.getOrInsert(text, []).push(member.name);
  }
  return names;
}
