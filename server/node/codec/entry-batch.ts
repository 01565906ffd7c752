/**
 * Packs several commands into one log entry, so they share the per-entry cost of replication and storage. The commands
 * are applied in order, exactly as if each had its own entry.
 */
import { InvariantError } from '../../lib/assert.js';
import { WireReader } from '../../lib/wire-reader.js';
import { bytesFieldSize, WireWriter } from '../../lib/wire-writer.js';
import { LIMITS } from '../limits.js';

/** The first byte of an entry with several commands (LogBatch). A single LogCommand starts with another tag. */
const COMMAND_TAG = 0x0a;

/** This writer is not shared with other encoders, because its output stays in memory until the log is trimmed. */
const writer = new WireWriter();

/** Splits `commands` into consecutive batches, one per log entry, and returns the number of commands in each. */
export function batchLengths(commands: readonly { readonly data: Uint8Array; readonly isBatchable: boolean }[]) {
  const lengths: number[] = [];
  let length = 0;
  let bytes = 0;
  for (const { data, isBatchable } of commands) {
    const joins = isBatchable && length > 0 && bytes > 0 && bytes + data.length <= LIMITS.batchBytesMax;
    if (!joins && length > 0) {
      lengths.push(length);
      length = 0;
      bytes = 0;
    }
    length += 1;
    // After a non-batchable command, `bytes` is set to 0, which keeps the next command out of the same log entry.
    bytes = isBatchable ? bytes + data.length : 0;
  }
  if (length > 0) lengths.push(length);
  return lengths;
}

/** Returns the data of one log entry that holds `commands`. */
export function encodeBatch(commands: readonly Uint8Array[]): Uint8Array {
  const [first] = commands;
  if (first !== undefined && commands.length === 1) return first;
  let size = 0;
  for (const command of commands) size += bytesFieldSize(command.length);
  writer.begin(size);
  for (const command of commands) writer.bytesField(COMMAND_TAG, command);
  return writer.take();
}

/** Returns an entry's encoded commands as views into `data`. An entry that is not a batch holds a single command. */
export function commandsIn(data: Uint8Array): readonly Uint8Array[] {
  if (data[0] !== COMMAND_TAG) return [data];
  const commands: Uint8Array[] = [];
  const reader = new WireReader(data);
  while (reader.has(COMMAND_TAG)) commands.push(reader.bytes());
  if (!reader.isAt(data.length))
    throw new InvariantError('malformed command batch in a log entry', { bytes: data.length });
  return commands;
}
