/** Sums the members' request rates of the last minute by key prefix. */
import { formatBytes } from '../output/text.js';
import { type MemberView, isReachable } from './cluster-view.js';

export interface BusyPrefix {
  /** The key prefix, including its trailing slash. The empty prefix collects all remaining keys. */
  readonly folder: string;
  /** Reads per second. */
  readonly reads: number;
  readonly writes: number;
  /** Requests per second at each member, highest first. */
  readonly by: readonly { readonly member: string; readonly rate: number }[];
}

const MINUTE_MS = 60_000;

/** Returns the prefixes, busiest first. */
export function busyPrefixes(members: readonly MemberView[]): readonly BusyPrefix[] {
  const folders = new Map<string, BusyPrefix>();
  for (const { name: member, report } of members.filter(isReachable)) {
    const seconds = Math.max(1, Math.min(report?.upMs ?? 0, MINUTE_MS) / 1_000);
    for (const load of report?.folders ?? []) {
      const folder = formatBytes(load.folder);
      const [reads, writes] = [load.reads / seconds, load.writes / seconds];
      const known = folders.get(folder) ?? { folder, reads: 0, writes: 0, by: [] };
      folders.set(folder, {
        folder,
        reads: known.reads + reads,
        writes: known.writes + writes,
        by: [...known.by, { member, rate: reads + writes }].toSorted((a, b) => b.rate - a.rate),
      });
    }
  }
  return [...folders.values()].toSorted((a, b) => b.reads + b.writes - a.reads - a.writes);
}
