/**
 * Resource and configuration checks: space, alarms, certificates, clocks, versions, voters and the members' own
 * warnings.
 */
import { shownDuration } from '../core/duration.js';
import { shownSize } from '../output/text.js';
import { type Finding, RENEWAL } from './finding.js';
import { answers, type MemberView, type Picture, votersOf } from './cluster-view.js';

const FULL_SHARE = 0.75;
const MINUTE_MS = 60_000;
const DAY_MS = 86_400_000;
const CERTIFICATE_DAYS = 30;
const CLOCKS_MS = 500;
/** How long a member's removal is reported. */
const REMOVED_MS = 3_600_000;

export function resourceFindings({ members, takenAt }: Picture): readonly Finding[] {
  const found = alarms(members);
  return [
    ...found.map(({ finding }) => finding),
    // Members with a NOSPACE alarm are skipped, because the alarm's finding includes their space details.
    ...members.filter(({ id }) => !found.some((alarm) => alarm.isSpace && alarm.id === id)).flatMap(space),
    ...members.flatMap((member) => certificate(member, takenAt)),
    ...clocks(members),
    ...versions(members),
    ...votes(members),
    ...removals(members, takenAt),
    ...ownWarnings(members),
  ];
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
          ? 'the cluster refuses puts; reads, deletes, leases and locks go on'
          : 'the cluster may refuse writes',
        advice: isSpace
          ? 'delete keys and compact, or give it more space; the alarm ends by itself'
          : 'look at the log of that member',
      };
      return { finding, isSpace, id: member?.id };
    });
}

/**
 * Match a member's warnings about memory and disk space, whose limits only the member knows. The server must keep this
 * wording.
 */
const OWN_MEMORY = /^(\d+) bytes of memory are taken, the limit is (\d+)/;
const OWN_DISK = /^the disk (?:has (\d+) bytes left, and at (\d+)|takes only (\d+) more files)/;

function space({ name, look }: MemberView): readonly Finding[] {
  if (look === undefined) return [];
  const { diskBytes, diskFreeBytes, quotaBytes, quotaUsedBytes } = look;
  const disk = share(diskBytes - diskFreeBytes, diskBytes);
  const quota = share(quotaUsedBytes, quotaBytes);
  const told = look.warnings.flatMap((words) => [...memoryTold(name, words), ...diskTold(name, words)]);
  const isDiskTold = look.warnings.some((words) => OWN_DISK.test(words));
  return [
    ...told,
    ...(disk <= FULL_SHARE || isDiskTold
      ? []
      : [full(`the disk of ${name}`, disk, `${shownSize(diskFreeBytes)} are free`)]),
    ...(quota <= FULL_SHARE
      ? []
      : [full(`the quota of ${name}`, quota, `${shownSize(quotaUsedBytes)} of ${shownSize(quotaBytes)}`)]),
  ];
}

function memoryTold(name: string, words: string): readonly Finding[] {
  const [, taken, limit] = OWN_MEMORY.exec(words) ?? [];
  if (taken === undefined || limit === undefined) return [];
  const detail = `${shownSize(Number(taken))} of ${shownSize(Number(limit))}, which --max-old-space-size of Node.js sets. At 80 % the cluster refuses puts`;
  return [full(`the memory of ${name}`, share(Number(taken), Number(limit)), detail)];
}

function diskTold(name: string, words: string): readonly Finding[] {
  const [, free, needed, files] = OWN_DISK.exec(words) ?? [];
  if (files !== undefined) return [little(`the disk of ${name} takes only ${files} more files`)];
  if (free === undefined || needed === undefined) return [];
  const [left, least] = [free, needed].map((bytes) => shownSize(Number(bytes)));
  return [little(`the disk of ${name} has ${left} left, and at ${least} the cluster refuses puts`)];
}

function share(part: number, whole: number): number {
  return whole === 0 ? 0 : part / whole;
}

function full(what: string, used: number, detail: string): Finding {
  return little(`${what} is ${Math.floor(used * 100)} % full: ${detail}`);
}

function little(what: string): Finding {
  return {
    level: 'warning',
    code: 'little-space',
    what,
    effect: 'when it is full, the cluster refuses puts',
    advice: 'delete keys and compact, or give it more space',
  };
}

function certificate({ name, look }: MemberView, takenAt: number): readonly Finding[] {
  if (look === undefined || look.certificateEndsMs === 0) return [];
  const leftMs = look.certificateEndsMs - takenAt;
  if (leftMs > CERTIFICATE_DAYS * DAY_MS) return [];
  const isOver = leftMs <= 0;
  return [
    {
      level: isOver ? 'critical' : 'warning',
      code: isOver ? 'certificate-expired' : 'certificate-ends',
      what: isOver
        ? `the certificate of ${name} expired ${shownDuration(-leftMs)} ago`
        : `the certificate of ${name} ends in ${shownDuration(leftMs)}`,
      effect: isOver ? 'clients or members refuse to connect to it' : 'then clients or members refuse to connect to it',
      advice: RENEWAL,
    },
  ];
}

function clocks(members: readonly MemberView[]): readonly Finding[] {
  const known = members.flatMap(({ name, clock }) => (clock === undefined ? [] : [{ name, ...clock }]));
  const sorted = known.toSorted((a, b) => a.aheadMs - b.aheadMs);
  const [first, last] = [sorted[0], sorted.at(-1)];
  if (first === undefined || last === undefined) return [];
  const apartMs = last.aheadMs - first.aheadMs - last.errorMs - first.errorMs;
  if (apartMs < CLOCKS_MS) return [];
  return [
    {
      level: 'warning',
      code: 'clocks-apart',
      what: `the clock of ${last.name} is at least ${shownDuration(apartMs)} ahead of that of ${first.name}`,
      effect: 'schedules may run late; locks and leases do not depend on it',
      advice: 'let both follow a time server',
    },
  ];
}

function versions(members: readonly MemberView[]): readonly Finding[] {
  const found = new Map<string, string[]>();
  for (const { name, look } of members) {
    if (look !== undefined) found.set(look.version, [...(found.get(look.version) ?? []), name]);
  }
  if (found.size < 2) return [];
  const shown = [...found].map(([version, names]) => `${version} (${names.join(', ')})`);
  return [
    {
      level: 'hint',
      code: 'mixed-releases',
      what: `the members run several releases: ${shown.join(', ')}`,
      effect: 'features of the newest one wait until all members run it',
      advice: 'finish the update',
    },
  ];
}

function votes(members: readonly MemberView[]): readonly Finding[] {
  const count = votersOf(members).length;
  if (count % 2 === 1 || !members.every(answers)) return [];
  return [
    {
      level: 'hint',
      code: 'even-voters',
      what: `the cluster has ${count} voters`,
      effect: `it can lose ${count / 2 - 1}, as one with ${count - 1} voters can, and each write waits for more members`,
      advice: `add a member, or remove one`,
    },
  ];
}

/**
 * Reports recently removed members, because the operator may not know of the removal or that a replacement is missing.
 */
function removals(members: readonly MemberView[], takenAt: number): readonly Finding[] {
  const changes = members.flatMap(({ events }) => events.filter(({ kind }) => kind === 'member-changed'));
  const joinedAt = Math.max(
    0,
    ...changes.filter(({ text }) => text.includes(' has joined the cluster')).map(({ wallTimeMs }) => wallTimeMs),
  );
  const told = changes
    .filter(({ text }) => text.endsWith(' was removed from the cluster'))
    .filter(({ wallTimeMs }) => takenAt - wallTimeMs < REMOVED_MS);
  const latest = new Map(told.map(({ text, wallTimeMs }) => [text, wallTimeMs]));
  const voters = votersOf(members).length;
  return [...latest].map(([text, at]) => ({
    level: 'hint',
    code: 'member-removed',
    what: `${text} ${agoText(takenAt - at)}`,
    effect: `${voters === 1 ? '1 voter is' : `${voters} voters are`} left: the cluster can lose ${Math.floor((voters - 1) / 2)}`,
    advice: joinedAt >= at ? '' : 'if another one is to take its place: `quoratectl members add URL`',
  }));
}

function agoText(ms: number): string {
  return ms < MINUTE_MS ? 'just now' : `${shownDuration(ms - (ms % MINUTE_MS))} ago`;
}

/** Member warnings that are not repeated, because other checks report the same problem in more detail. */
const COVERED = [/^there has been no leader|certificate|^keys and history take/, OWN_MEMORY, OWN_DISK];

function ownWarnings(members: readonly MemberView[]): readonly Finding[] {
  const byText = new Map<string, string[]>();
  for (const { name, look, status } of members) {
    for (const text of look?.warnings ?? status?.warnings ?? []) byText.set(text, [...(byText.get(text) ?? []), name]);
  }
  return [...byText]
    .filter(([text]) => !COVERED.some((words) => words.test(text)))
    .map(([text, names]) => ({
      level: 'warning',
      code: 'member-warns',
      what: `${names.join(', ')}: ${text}`,
      effect: '',
      advice: '',
    }));
}
