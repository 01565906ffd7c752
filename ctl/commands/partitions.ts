/** `partitions list`, `partitions show` and `partitions release`. */
import { partitionsPrefix } from '#common/recipes/partitions.js';
import { type OwnedPartition, partitionSets, type PartitionWorker, rangesText } from '../inspect/partitions.js';
import { releaseOwner } from '../inspect/sets.js';
import { Failure } from '../core/failure.js';
import { wholeNumber } from '../core/options.js';
import { type Column, grid, pairs } from '../output/grid.js';
import { rawLines } from '../output/view.js';
import type { Command } from './command.js';
import { listCommand, namedCommand, releasedView, truncationNote } from './recipes.js';

export const list: Command = listCommand(partitionSets, [
  { title: 'PARTITIONS', of: ({ count }) => count },
  { title: 'WORKERS', of: ({ workers }) => workers.length },
  { title: 'UNOWNED', of: ({ unowned }) => unowned.length },
  { title: 'ORPHANED', of: ({ orphaned }) => orphaned.length },
]);

const workerColumns: readonly Column<PartitionWorker>[] = [
  { title: 'WORKER', of: ({ name }) => name },
  { title: 'LEASE', of: ({ lease }) => lease },
  { title: 'COUNT', of: ({ partitions }) => partitions.length },
  { title: 'PARTITIONS', of: ({ partitions }) => rangesText(partitions.map(indexOf)) },
];

export const show: Command = namedCommand(partitionSets, (set) => {
  const { name, count, workers, unowned, failing, orphaned } = set;
  const suspects = workers.filter(({ isSuspect }) => isSuspect).map((worker) => worker.name ?? worker.lease);
  const facts = pairs([
    ['name', name],
    ['partitions', `${count}`],
    ['unowned', rangesText(unowned)],
    ['failing', failing.length === 0 ? undefined : rangesText(failing)],
    ['suspect', suspects.join(', ') || undefined],
    ['orphaned', orphaned.length === 0 ? undefined : rangesText(orphaned.map(indexOf))],
  ]);
  return {
    json: set,
    text: () => `${facts}\n\n${workers.length === 0 ? 'no workers' : grid(workerColumns, workers)}`,
    raw: () => rawLines(workers.map(({ lease }) => lease)),
    note: truncationNote(set),
  };
});

export const release: Command = namedCommand(partitionSets, async ({ name }, scope, { args: [, text = ''] }) => {
  const index = wholeNumber('INDEX', text);
  const token = await releaseOwner(scope, partitionsPrefix(name), `${index}`);
  if (token === undefined) throw new Failure('notFound', `partition ${index} of ${JSON.stringify(name)} has no owner`);
  return releasedView(`Partition ${index} of ${name}`, { name, index, token });
});

function indexOf({ index }: OwnedPartition): number {
  return index;
}
