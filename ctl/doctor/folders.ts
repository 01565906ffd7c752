/** Which folders of keys the members were asked for in the last minute. */
import { shownBytes } from '../output/text.js';
import { type MemberView, answers } from './cluster-view.js';

export interface BusyFolder {
  /** Of the keys in it, up to the slash that ends it. '': above all others. */
  readonly folder: string;
  /** A second. */
  readonly reads: number;
  readonly writes: number;
  /** The busiest first. */
  readonly by: readonly { readonly member: string; readonly rate: number }[];
}

const MINUTE_MS = 60_000;

/** The busiest first. */
export function busyFolders(members: readonly MemberView[]): readonly BusyFolder[] {
  const folders = new Map<string, BusyFolder>();
  for (const { name: member, look } of members.filter(answers)) {
    const seconds = Math.max(1, Math.min(look?.upMs ?? 0, MINUTE_MS) / 1_000);
    for (const load of look?.folders ?? []) {
      const folder = shownBytes(load.folder);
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
