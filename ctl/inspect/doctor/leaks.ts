/** Finds limited resources that near their limit or fill the memory, and names their largest owners. */
import type { MemberReport } from '../../../client/index.ts';
import { suggest } from '../../output/suggestion.ts';
import { oneLine } from '../../../common/control-characters.ts';
import { formatSize } from '../../output/text.ts';
import type { MemberView } from './cluster-view.ts';
import { type Finding, shortName } from './finding.ts';

type ResourceUse = NonNullable<MemberReport['resources']>[number];

/** The used fraction of a limit from which `doctor` warns. */
export const FULL_SHARE = 0.75;
/** A resource that takes this part of a nearly full memory is one of the causes. */
const MEMORY_PART = 0.15;
/** An owner with this part of the memory cannot use the reserve: 1/32 of the heap limit. */
const LARGE_OWNER_PART = 0.039;
export const UNNAMED_NOTE =
  '`unnamed` can be several applications: all clients that send no name, such as those of etcd';
const ON_LEASES = /^(leases|locks)/;
const EXPIRING = 'expiring locks';
const EXPIRING_ADVICE =
  'make the application release its expiring locks, or shorten their duration. A restart does not end them. `quoratectl locks ls` shows their remaining times, and `quoratectl locks force` ends one';
const OF_ONE_MEMBER = /^(watchers|streams|connections)$/;

/** Returns the resources that take a large part of a member's nearly full memory. */
export function memoryFillers(report: MemberReport | undefined): readonly ResourceUse[] {
  return usesOfTightMemory(report).filter(({ memoryRatio }) => memoryRatio >= MEMORY_PART);
}

function usesOfTightMemory(report: MemberReport | undefined): readonly ResourceUse[] {
  const memory = report?.space.find(({ resource }) => resource === 'memory');
  const isTight = memory !== undefined && memory.usedRatio - memory.reclaimableRatio >= FULL_SHARE;
  return isTight ? (report?.resources ?? []) : [];
}

function isLarge({ memoryRatio, ownerCount, count }: ResourceUse): boolean {
  return memoryRatio >= MEMORY_PART || memoryRatio * Math.min(1, ownerCount / count) >= LARGE_OWNER_PART;
}

export function resourceText({ resource, count, heapBytes, owner, ownerCount }: ResourceUse): string {
  const largest = owner === '' ? 'one owner, whose name only root can see,' : oneLine(owner);
  return `${count} ${resource} take ${formatSize(heapBytes)} of memory, and ${largest} has ${Math.min(count, ownerCount)} of them`;
}

/** Returns at most one finding per resource, from the member that is most affected. */
export function leakFindings(members: readonly MemberView[]): readonly Finding[] {
  const uses = members
    .flatMap(({ name, report }) =>
      (report?.resources ?? [])
        .filter((use) => use.isRefused || isNearLimit(use) || (isLarge(use) && usesOfTightMemory(report).includes(use)))
        .map((use) => ({ ...use, name, isExpiring: isMostlyExpiring(use, report?.resources ?? []) })),
    )
    .toSorted((a, b) => Number(a.isRefused) - Number(b.isRefused) || a.ownerCount - b.ownerCount);
  return [...new Map(uses.map((use) => [use.resource, use])).values()].map((use) => {
    const { resource, owner, name } = use;
    const place = OF_ONE_MEMBER.test(resource) ? `on ${name}, ` : '';
    return {
      level: 'warning',
      code: `many-${resource.split(' ')[0]}`,
      headline: `${shortName(oneLine(owner) || 'one owner')} has ${use.ownerCount} ${resource}`,
      what: `${place}${resourceText(use)}${isNearLimit(use) ? `; the limit is ${use.limit}` : ''}`,
      effect: `${use.isRefused ? 'this owner gets' : 'at the limit, a large owner gets'} no more ${resource}; owners that use little have a small reserve`,
      advice: use.isExpiring ? EXPIRING_ADVICE : adviceFor(use),
    };
  });
}

function isNearLimit({ count, limit }: ResourceUse): boolean {
  return limit > 0 && count >= limit * FULL_SHARE;
}

/** Returns whether `use` counts locks, and most locks of its largest owner have no lease whose revocation would end them. */
function isMostlyExpiring({ resource, owner, ownerCount }: ResourceUse, uses: readonly ResourceUse[]): boolean {
  const expiring = uses.find((use) => use.resource === EXPIRING && use.owner === owner);
  return resource.includes('locks') && expiring !== undefined && expiring.ownerCount > ownerCount / 2;
}

function adviceFor({ resource, owner }: ResourceUse): string {
  const restart = `if the application leaks ${resource}, fix or restart it`;
  if (!ON_LEASES.test(resource)) return restart;
  if (owner === 'unnamed') return `${UNNAMED_NOTE}. \`quoratectl top\` shows the busiest clients; ${restart}`;
  return `${restart}. ${suggest('leases revoke-all', [owner])} shows what revoking its leases would end`;
}
