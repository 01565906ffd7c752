/** Checks space, alarms, certificates, clocks, versions, voters and the members' own warnings. */
import { formatDuration } from '../core/duration.js';
import { pluralize, formatSize } from '../output/text.js';
import { type Finding, CERTIFICATE_ADVICE } from './finding.js';
import { isReachable, type MemberView, type ClusterView, votersOf } from './cluster-view.js';

const FULL_SHARE = 0.75;
const MINUTE_MS = 60_000;
const DAY_MS = 86_400_000;
const CERTIFICATE_DAYS = 30;
/** The clock offset between two members from which `doctor` warns. */
const CLOCKS_MS = 500;
/** How long after a member's removal `doctor` still reports it. */
const REMOVED_MS = 3_600_000;

export function resourceFindings({ members, collectedAt }: ClusterView): readonly Finding[] {
  const found = alarms(members);
  return [
    ...found.map(({ finding }) => finding),
    // Members with a NOSPACE alarm are skipped, because the alarm's finding includes their space details.
    ...members.filter(({ id }) => !found.some((alarm) => alarm.isSpace && alarm.id === id)).flatMap(space),
    ...members.map((member) => certificate(member, collectedAt)),
    clocks(members),
    versions(members),
    votes(members),
    ...removals(members, collectedAt),
    ...ownWarnings(members),
  ].filter((finding) => finding !== undefined);
}

interface Alarm {
  readonly finding: Finding;
  readonly isSpace: boolean;
  /** The ID of the member that raised the alarm. */
  readonly id: string | undefined;
}

/** Extracts the alarms from `status.errors`, where every member lists all of them as `memberID:123 alarm:NOSPACE`. */
function alarms(members: readonly MemberView[]): readonly Alarm[] {
  const errors = members.flatMap(({ status }) => status?.errors ?? []);
  return [...new Set(errors)]
    .filter((error) => !/no leader/.test(error))
    .map((error): Alarm => {
      const id = /memberID:(\d+)/.exec(error)?.[1] ?? '0';
      const member = members.find((one) => BigInt(`0x${one.id}`) === BigInt(id));
      const isSpace = /nospace/i.test(error);
      const noSpace = `${member?.name ?? 'a member'} has no space left`;
      const details = member === undefined ? [] : space(member).map(({ what }) => what);
      const finding: Finding = {
        level: 'critical',
        code: isSpace ? 'no-space' : 'alarm',
        ...(isSpace && { headline: noSpace }),
        what: isSpace ? [noSpace, ...details].join('; ') : `there is an alarm: ${error.trim()}`,
        effect: isSpace
          ? 'the cluster refuses puts; reads, deletes, leases and locks still work'
          : 'the cluster may refuse writes',
        advice: isSpace
          ? 'delete keys and compact, or add space; the alarm clears automatically'
          : 'check the log of the member that raised the alarm',
      };
      return { finding, isSpace, id: member?.id };
    });
}

/** Match a member's warnings about memory and disk limits, which only it knows. The server must keep this wording. */
const MEMORY_WARNING = /^(\d+) bytes of memory are taken, the limit is (\d+)/;
const DISK_WARNING = /^the disk (?:has (\d+) bytes left, and at (\d+)|takes only (\d+) more files)/;

function space({ name, report }: MemberView): readonly Finding[] {
  if (report === undefined) return [];
  const { diskBytes, diskFreeBytes, quotaBytes, quotaUsedBytes } = report;
  const disk = share(diskBytes - diskFreeBytes, diskBytes);
  const quota = share(quotaUsedBytes, quotaBytes);
  const hasDiskWarning = report.warnings.some((words) => DISK_WARNING.test(words));
  const found = report.warnings.map((words) => memoryWarning(name, words) ?? diskWarning(name, words));
  if (disk > FULL_SHARE && !hasDiskWarning)
    found.push(full(`the disk of ${name}`, disk, `${formatSize(diskFreeBytes)} are free`));
  if (quota > FULL_SHARE)
    found.push(full(`the quota of ${name}`, quota, `${formatSize(quotaUsedBytes)} of ${formatSize(quotaBytes)}`));
  return found.filter((finding) => finding !== undefined);
}

function memoryWarning(name: string, words: string): Finding | undefined {
  const [, taken, limit] = MEMORY_WARNING.exec(words) ?? [];
  if (taken === undefined || limit === undefined) return undefined;
  const detail = `${formatSize(Number(taken))} of ${formatSize(Number(limit))}, the limit set by the Node.js flag --max-old-space-size. At 80 % the cluster refuses puts`;
  return full(`the memory of ${name}`, share(Number(taken), Number(limit)), detail);
}

function diskWarning(name: string, words: string): Finding | undefined {
  const [, free, needed, files] = DISK_WARNING.exec(words) ?? [];
  if (files !== undefined) return lowSpace(`the disk of ${name} has only ${files} free inodes`);
  if (free === undefined || needed === undefined) return undefined;
  const [left, least] = [free, needed].map((bytes) => formatSize(Number(bytes)));
  return lowSpace(`the disk of ${name} has ${left} left, and at ${least} the cluster refuses puts`);
}

function share(part: number, whole: number): number {
  return whole === 0 ? 0 : part / whole;
}

function full(what: string, used: number, detail: string): Finding {
  return lowSpace(`${what} is ${Math.floor(used * 100)} % full: ${detail}`);
}

function lowSpace(what: string): Finding {
  return {
    level: 'warning',
    code: 'little-space',
    what,
    effect: 'when it is full, the cluster refuses puts',
    advice: 'delete keys and compact, or add space',
  };
}

function certificate({ name, report }: MemberView, collectedAt: number): Finding | undefined {
  if (report === undefined || report.certificateEndsMs === 0) return undefined;
  const leftMs = report.certificateEndsMs - collectedAt;
  if (leftMs > CERTIFICATE_DAYS * DAY_MS) return undefined;
  const isOver = leftMs <= 0;
  return {
    level: isOver ? 'critical' : 'warning',
    code: isOver ? 'certificate-expired' : 'certificate-ends',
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
  const [first, last] = [sorted[0], sorted.at(-1)];
  if (first === undefined || last === undefined) return undefined;
  const apartMs = last.aheadMs - first.aheadMs - last.errorMs - first.errorMs;
  if (apartMs < CLOCKS_MS) return undefined;
  return {
    level: 'warning',
    code: 'clocks-apart',
    what: `the clock of ${last.name} is at least ${formatDuration(apartMs)} ahead of the clock of ${first.name}`,
    effect: 'schedules may run late; locks and leases are not affected',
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
    ...changes.filter(({ text }) => text.includes(' has joined the cluster')).map(({ wallTimeMs }) => wallTimeMs),
  );
  const reported = changes
    .filter(({ text }) => text.endsWith(' was removed from the cluster'))
    .filter(({ wallTimeMs }) => collectedAt - wallTimeMs < REMOVED_MS);
  const latest = new Map(reported.map(({ text, wallTimeMs }) => [text, wallTimeMs]));
  const voters = votersOf(members).length;
  return [...latest].map(([text, at]) => ({
    level: 'hint',
    code: 'member-removed',
    what: `${text} ${agoText(collectedAt - at)}`,
    effect: `${voters === 1 ? '1 voter is' : `${voters} voters are`} left: the cluster tolerates ${pluralize(Math.floor((voters - 1) / 2), 'failure')}`,
    advice: joinedAt >= at ? '' : 'to add a replacement: `quoratectl members add URL`',
  }));
}

function agoText(ms: number): string {
  return ms < MINUTE_MS ? 'just now' : `${formatDuration(ms - (ms % MINUTE_MS))} ago`;
}

/** Member warnings that are not repeated, because other checks report the same problem in more detail. */
const COVERED = [/^there has been no leader|certificate|^keys and history take/, MEMORY_WARNING, DISK_WARNING];

function ownWarnings(members: readonly MemberView[]): readonly Finding[] {
  return [...namesBy(members, ({ report, status }) => report?.warnings ?? status?.warnings ?? [])]
    .filter(([text]) => !COVERED.some((words) => words.test(text)))
    .map(([text, names]) => ({
      level: 'warning',
      code: 'member-warns',
      what: `${names.join(', ')}: ${text}`,
      effect: '',
      advice: '',
    }));
}

/** Groups the names of the members by each text that `textsOf` returns for them. */
function namesBy(members: readonly MemberView[], textsOf: (member: MemberView) => readonly string[]) {
  const names = new Map<string, string[]>();
  for (const member of members) {
    for (const text of textsOf(member)) names.set(text, [...(names.get(text) ?? []), member.name]);
  }
  return names;
}
