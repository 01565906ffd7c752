/** `partitions list`, `partitions show` and `partitions release`. */
import { partitionsPrefix } from '../../common/recipes/partitions.ts';
import { type OwnedPartition, partitionSets, type PartitionWorker, rangesText } from '../inspect/partitions.ts';
import { releaseOwner } from '../inspect/sets.ts';
import { Failure } from '../core/failure.ts';
import { wholeNumber } from '../core/options.ts';
import { type Column, grid, pairs } from '../output/grid.ts';
import { rawLines } from '../output/view.ts';
import type { Command } from './command.ts';
import { listCommand, namedCommand, releasedView, truncationNote } from './recipes.ts';

export const list: Command = listCommand(partitionSets, [
  { title: 'PARTITIONS', of: ({ count }) => count },
  { title: 'WORKERS', of: ({ workers }) => workers.length },
  { title: 'UNOWNED', of: ({ unowned }) => unowned.length },
  { title: 'ORPHANED', of: ({ orphaned }) => orphaned.length },
  { title: 'FAILING', of: ({ failing }) => failing.length },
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
    ['last error', set.lastError],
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
