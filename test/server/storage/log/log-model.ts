/** Draws the batches that a member writes, and computes the content that its log must have after them. */
import type { Random } from '../../../../server/lib/random.ts';
import type { Entry } from '../../../../server/raft/types.ts';
import type { LogFolder } from '../../../../server/storage/log/log-folder.ts';
import type { LogBatch } from '../../../../server/storage/log/log-position.ts';
import { readLog, type StoredLog } from '../../../../server/storage/log/read-log.ts';
import { createLog, SegmentLog } from '../../../../server/storage/log/segment-log.ts';

export type Content = Omit<StoredLog, 'files'>;

/** A few records fill such a segment, and some drawn entries exceed it. */
export const SMALL_SEGMENT_BYTES = 4_096;
const SIZES = { segmentBytes: SMALL_SEGMENT_BYTES, reservedBytes: 300 };
const conf = { voters: [1n, 2n, 2n ** 64n - 1n], learners: [4n] };

export const EMPTY: Content = {
  metadata: {
    clusterId: 2n ** 63n + 5n,
    memberId: 1n,
    format: 2,
    level: 10,
    boot: 1,
    generation: 1,
    logStart: { index: 0, term: 0, conf },
  },
  hardState: { term: 1, vote: 0n, commit: 0 },
  entries: [],
};

export const lastIndexOf = ({ metadata, entries }: Content): number => metadata.logStart.index + entries.length;

export function entryAt(index: number, term = 1, bytes = 100): Entry {
  return { index, term, kind: 'normal', data: Buffer.alloc(bytes, `${term}/${index} `) };
}

export function contentAfter(content: Content, batch: LogBatch): Content {
  const { hardState = content.hardState, metadata = content.metadata, entries = [] } = batch;
  const isKept = ({ index }: Entry) => index > metadata.logStart.index && index < (entries[0]?.index ?? Infinity);
  const kept = batch.discardsEntries === true ? [] : content.entries.filter(isKept);
  return { metadata, hardState, entries: [...kept, ...entries] };
}

export function drawBatch(random: Random, content: Content): LogBatch {
  const { metadata, hardState } = content;
  const { term, commit } = hardState;
  const [startIndex, lastIndex] = [metadata.logStart.index, lastIndexOf(content)];
  const between = (low: number, high: number) => low + random.below(high - low + 1);
  const startAt = (index: number) => ({ ...metadata, logStart: { index, term, conf } });
  const entriesFrom = (first: number, entryTerm: number) =>
    Array.from({ length: between(1, 3) }, (_, offset) => drawEntry(random, first + offset, entryTerm));
  switch (random.below(12)) {
    case 0:
      return { hardState: { term: term + 1, vote: BigInt(random.below(3)), commit } };
    case 1:
      return {
        hardState: { term: term + 1, vote: 0n, commit },
        entries: entriesFrom(between(commit + 1, lastIndex + 1), term + 1),
      };
    case 2:
    case 3:
      return { hardState: { ...hardState, commit: between(commit, lastIndex) } };
    case 4:
    case 5:
      return { metadata: startAt(between(startIndex, commit)) };
    case 6: {
      const index = between(commit + 1, lastIndex + 3);
      return {
        metadata: { ...startAt(index), generation: metadata.generation + 1 },
        hardState: { ...hardState, commit: index },
        discardsEntries: true,
        entries: random.below(2) === 0 ? [] : entriesFrom(index + 1, term),
      };
    }
    default:
      return {
        hardState: { ...hardState, commit: between(commit, lastIndex) },
        entries: entriesFrom(lastIndex + 1, term),
      };
  }
}

function drawEntry(random: Random, index: number, term: number): Entry {
  const kind = random.below(20);
  if (kind === 0) return { index, term, kind: 'conf', data: Buffer.from('change'), conf };
  if (kind === 1) return { index, term, kind: 'noop', data: Buffer.alloc(0) };
  // Zeros look like a sector that a power failure has lost.
  if (kind === 2) return { index, term, kind: 'normal', data: Buffer.alloc(1_200) };
  return entryAt(index, term, kind === 3 ? SMALL_SEGMENT_BYTES + 500 : 1 + random.below(900));
}

export async function contentOf(folder: LogFolder): Promise<Content> {
  const { files: _, ...content } = await readLog(folder);
  return content;
}

export async function reopen(folder: LogFolder): Promise<SegmentLog> {
  return SegmentLog.open(folder, await readLog(folder), SIZES);
}

export async function openEmpty(folder: LogFolder, logId = 7n): Promise<SegmentLog> {
  await createLog(folder, { ...EMPTY, logId }, SIZES);
  return reopen(folder);
}

/** Appends `count` drawn batches, and returns the resulting content. */
export async function appendDrawn(log: SegmentLog, random: Random, count: number, start = EMPTY): Promise<Content> {
  let content = start;
  for (let done = 0; done < count; done += 1) {
    const batch = drawBatch(random, content);
    await log.append(batch);
    content = contentAfter(content, batch);
  }
  return content;
}

/** Returns a text that is equal for equal contents. Comparing it is much faster than `toEqual` on buffers. */
export function describeContent({ metadata, hardState, entries }: Content): string {
  const { clusterId, memberId, format, level, boot, generation, logStart } = metadata;
  const { term, vote } = hardState;
  const start = [logStart.index, logStart.term, logStart.conf.voters, logStart.conf.learners];
  const lines = entries.map(({ index, term, kind, data }) => [index, term, kind, Buffer.from(data).toString('latin1')]);
  return [[clusterId, memberId, format, level, boot, generation], start, [term, vote], ...lines].join('\n');
}
