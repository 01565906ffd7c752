/**
 * Reads and verifies the Raft log at startup. The engines skip a corrupt WAL block and keep the later ones, so the log
 * can have a hole. A hole is reported as corruption and never treated as the end of the log, because truncating there
 * would drop entries that a quorum relies on.
 */
import type { Entry, LogIndex, SnapshotMeta } from '../raft/types.ts';
import { decodeStored } from './codec/codec.ts';
import type { Engine } from './engine/engine.ts';
import { decodeEntry } from './codec/entry-codec.ts';
import { logIndexOf, logRange } from './codec/keys.ts';
import { openRecord } from './codec/record.ts';
import { StorageCorruptionError } from './storage-errors.ts';

const SLICE_ENTRIES = 1000;

/** Returns the entries after `logStart`. Throws StorageCorruptionError with the first missing or corrupt index. */
export async function scanLog(engine: Engine, generation: number, logStart: SnapshotMeta): Promise<readonly Entry[]> {
  const entries: Entry[] = [];
  let previous: { readonly index: LogIndex; readonly term: number } = logStart;
  const iterator = engine.iterate(logRange(generation, logStart.index + 1));
  try {
    for (;;) {
      const pairs = await iterator.next(SLICE_ENTRIES);
      if (pairs.length === 0) return entries;
      for (const [key, record] of pairs) {
        const entry = openEntry(key, record, previous.index + 1);
        if (entry.term < previous.term) {
          const text = `log entry ${entry.index} has term ${entry.term}, the one before it has term ${previous.term}`;
          throw new StorageCorruptionError(text, entry.index);
        }
        entries.push(entry);
        previous = entry;
      }
    }
  } finally {
    await iterator.close();
  }
}

function openEntry(key: Buffer, record: Buffer, expected: LogIndex): Entry {
  const index = logIndexOf(key);
  if (index !== expected) {
    throw new StorageCorruptionError(`log entry ${expected} is missing: the next one stored is ${index}`, expected);
  }
  const what = `log entry ${index}`;
  const entry = decodeStored(decodeEntry, openRecord(key, record, what, index), what, index);
  if (entry.index !== index) {
    throw new StorageCorruptionError(`${what} is corrupt: it holds entry ${entry.index}`, index);
  }
  return entry;
}
