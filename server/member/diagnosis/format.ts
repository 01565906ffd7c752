/** Formats durations and member names for events and warnings. */
import { memberName } from '../../lib/member-name.ts';
import type { NodeId } from '../../raft/types.ts';
import type { MemberInfo } from '../../state/model/result.ts';

const UNITS = [
  ['day', 86_400_000],
  ['h', 3_600_000],
  ['min', 60_000],
  ['s', 1_000],
] as const;

/** Formats a duration in the largest unit that gives a count of at least 2, rounded down. */
export function durationText(ms: number): string {
  for (const [unit, unitMs] of UNITS) {
    const count = Math.floor(ms / unitMs);
    if (count >= 2) return `${count} ${unit === 'day' ? 'days' : unit}`;
  }
  return `${Math.round(ms)} ms`;
}

/** Returns a member's name, or its formatted id if the name is empty or ambiguous. */
export function nameIn(members: readonly MemberInfo[], id: NodeId): string {
  const name = members.find((member) => member.id === id)?.name ?? '';
  const isClear = name !== '' && members.filter((member) => member.name === name).length === 1;
  return isClear ? name : memberName(id);
}
