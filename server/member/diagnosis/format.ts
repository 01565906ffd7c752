/** How events and warnings speak of members and times. */
import { memberName } from '../../lib/member-name.js';
import type { NodeId } from '../../raft/types.js';
import type { MemberInfo } from '../../state/model/result.js';

const UNITS = [
  ['day', 86_400_000],
  ['h', 3_600_000],
  ['min', 60_000],
  ['s', 1_000],
] as const;

/** In the largest unit of which there are at least two, rounded down. */
export function durationText(ms: number): string {
  for (const [unit, unitMs] of UNITS) {
    const count = Math.floor(ms / unitMs);
    if (count >= 2) return `${count} ${unit === 'day' ? 'days' : unit}`;
  }
  return `${Math.round(ms)} ms`;
}

/** By its name, unless it has none yet or shares it. */
export function nameIn(members: readonly MemberInfo[], id: NodeId): string {
  const name = members.find((member) => member.id === id)?.name ?? '';
  const isClear = name !== '' && members.filter((member) => member.name === name).length === 1;
  return isClear ? name : memberName(id);
}
