/** Checks alarms, the members' quota, disk and memory, the retention of history, and the number of sessions. */
import { parseFinding } from '../../../common/member-findings.ts';
import { formatDuration } from '../../core/duration.ts';
import { formatSize } from '../../output/text.ts';
import type { MemberView } from './cluster-view.ts';
import { type Finding, memberSubjects, shortName, type Subject } from './finding.ts';
import { FULL_SHARE, leakFindings, memoryFillers } from './leaks.ts';

type Report = NonNullable<MemberView['report']>;

const STORE: Subject = { kind: 'store', name: '' };

const SPACE_ADVICE =
  'delete keys (`quoratectl du`), drain queues and their dead letters (`quoratectl queues list`), or add space. ' +
  'With a quota but no --auto-compaction-retention, or with --pressure-compaction=false, also compact the history';

function fullestResource(uses: Report['space'] = []): string | undefined {
  return uses.toSorted((a, b) => b.usedRatio - a.usedRatio)[0]?.resource;
}

function spaceAdvice(report: Report | undefined, resource = fullestResource(report?.space)): string {
  if (resource === 'disk' && report !== undefined && report.dataBytes < (report.diskBytes - report.diskFreeBytes) / 10)
    return `delete other files from the disk, or add space: the member's files take only ${formatSize(report.dataBytes)}`;
  const fillers = memoryFillers(report).map(({ count, resource }) => `${count} ${resource}`);
  return resource !== 'memory' || fillers.length === 0
    ? SPACE_ADVICE
    : `reduce the ${fillers.join(' and the ')}. If they are needed, ${SPACE_ADVICE}`;
}

export function spaceFindings(members: readonly MemberView[]): readonly Finding[] {
  const found = alarms(members);
  const leaks = leakFindings(members);
  return [
    ...leaks,
    ...found.map(({ finding }) => finding),
    // Members with a NOSPACE alarm are skipped, because the alarm's finding includes their space details.
    ...members.filter(({ id }) => !found.some((alarm) => alarm.isSpace && alarm.id === id)).flatMap(space),
    shortHistory(members),
    leaks.some(({ code }) => code === 'many-sessions') ? undefined : manySessions(members),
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
        headline: isSpace ? noSpace : `${shortName(member?.name ?? 'a member')} has raised an alarm`,
        subjects: [...(isSpace ? [STORE] : []), ...(member === undefined ? [] : memberSubjects(member.name))],
        what: isSpace ? [noSpace, ...details].join('; ') : `there is an alarm: ${error.trim()}`,
        effect: isSpace
          ? 'the cluster refuses puts, and schedules pause; reads, deletes, leases, locks and acknowledgements of jobs still work'
          : 'the cluster may refuse writes',
        advice: isSpace
          ? `${spaceAdvice(member?.report)}. The alarm clears by itself below 90 % (for a disk, 50 %)`
          : 'check the log of the member that raised the alarm',
      };
      return { finding, isSpace, id: member?.id };
    });
}

function space({ name, report }: MemberView): readonly Finding[] {
  if (report === undefined) return [];
  const found = report.space
    .filter(({ usedRatio, reclaimableRatio }) => usedRatio - reclaimableRatio >= FULL_SHARE || usedRatio >= 1)
    .map(({ resource, usedRatio }) => ({ resource, state: useText(resource, usedRatio, report) }));
  // A disk that other programs fill is worth a warning long before the member needs its free space.
  const { diskBytes, diskFreeBytes } = report;
  if (diskFreeBytes < diskBytes * (1 - FULL_SHARE) && !found.some(({ resource }) => resource === 'disk'))
    found.push({ resource: 'disk', state: `has only ${formatSize(diskFreeBytes)} of ${formatSize(diskBytes)} free` });
  return found.map(({ resource, state }) => ({
    level: 'warning',
    code: 'little-space',
    headline: `${shortName(name)} is running out of space`,
    subjects: [STORE, ...memberSubjects(name)],
    what: `the ${resource} of ${name} ${state}`,
    effect: 'when it is full, the cluster refuses puts',
    advice: spaceAdvice(report, resource),
  }));
}

function useText(resource: string, usedRatio: number, report: Report): string {
  const full = `is ${Math.floor(usedRatio * 100)} % full`;
  if (resource === 'quota') return `${full}: ${formatSize(report.quotaUsedBytes)} of ${formatSize(report.quotaBytes)}`;
  if (resource === 'disk') {
    const inodes = parseFinding('low-inodes', ...report.warnings);
    if (inodes !== undefined) return `has only ${inodes.freeFiles} free inodes`;
    const disk = parseFinding('low-disk', ...report.warnings);
    if (disk === undefined) return full;
    return `${full}: ${formatSize(disk.freeBytes)} are free, and the member needs ${formatSize(disk.neededBytes)}`;
  }
  const memory = parseFinding('low-memory', ...report.warnings);
  if (memory === undefined) return full;
  return `${full}, counting the reserves for deletes and requests: it holds ${formatSize(memory.heapBytes)}, and its heap limit (--max-old-space-size, or half of the container in Quorate's image) is ${formatSize(memory.heapLimitBytes)}`;
}

/** Returns the effective and the configured retention, or undefined if no member reports them. */
function retentionOf(members: readonly MemberView[]): Pick<Report, 'historyMs' | 'retentionMs'> | undefined {
  const reports = members.flatMap(({ report }) => (report === undefined || report.space.length === 0 ? [] : [report]));
  const most = (figure: 'historyMs' | 'retentionMs'): number => Math.max(...reports.map((report) => report[figure]));
  return reports.length === 0 ? undefined : { historyMs: most('historyMs'), retentionMs: most('retentionMs') };
}

/** Describes how far the history reaches back, or returns undefined if no member reports that. */
export function retentionText(members: readonly MemberView[]): string | undefined {
  const { historyMs, retentionMs = 0 } = retentionOf(members) ?? {};
  if (historyMs === undefined) return undefined;
  return `${formatDuration(historyMs)}${retentionMs > 0 ? `, and the configured retention is ${formatDuration(retentionMs)}` : ''}`;
}

function shortHistory(members: readonly MemberView[]): Finding | undefined {
  const { historyMs = 0, retentionMs = 0 } = retentionOf(members) ?? {};
  const isPressed = members.some(({ report }) => (report?.pressureCompactions ?? 0) > 0);
  if (!isPressed || (retentionMs > 0 && historyMs >= retentionMs)) return undefined;
  const fullest = fullestResource(members.flatMap(({ report }) => report?.space ?? []));
  return {
    level: retentionMs > 0 ? 'warning' : 'hint',
    code: 'short-history',
    headline: 'history is compacted to free space',
    subjects: [STORE],
    what: `history is compacted to free space: it reaches back ${retentionText(members)}`,
    effect: 'a watch or feed that is further behind must load its keys again',
    advice: `to keep more history, give the members more ${fullest ?? 'space'}`,
  };
}

/** Reports the use of sessions without an owner, for members whose reports yield no finding about a leak. */
function manySessions(members: readonly MemberView[]): Finding | undefined {
  const used = Math.max(...members.map(({ report }) => report?.sessionsUsedRatio ?? 0));
  if (used < FULL_SHARE) return undefined;
  return {
    level: 'warning',
    code: 'many-sessions',
    headline: `${Math.floor(used * 100)} % of the client sessions are in use`,
    what: `${Math.floor(used * 100)} % of the possible client sessions are in use`,
    effect: 'at 100 %, new clients cannot connect',
    advice: 'close or reuse clients',
  };
}
