/**
 * Packs several commands into one log entry, so they share the per-entry cost of replication and storage. The commands
 * are applied in order, exactly as if each had its own entry.
 */
import { InvariantError } from '../../../common/assert.ts';
import { WireReader } from '../../lib/wire-reader.ts';
import { bytesFieldSize, WireWriter } from '../../lib/wire-writer.ts';
import type { Command } from '../../state/model/command.ts';
import { reserveUseOf } from '../../state/reserve.ts';
import { LIMITS } from '../limits.ts';
import { decodeCommand } from './command-codec.ts';
import type { LoggedCommand } from './logged-command.ts';

/** The first byte of an entry with several commands (LogBatch). A single LogCommand starts with another tag. */
const COMMAND_TAG = 0x0a;

/** This writer is not shared with other encoders, because its output stays in memory until the log is trimmed. */
const writer = new WireWriter();

/**
 * Whether a command may share a log entry: a put, or a transaction of one addition. Neither deletes keys, which would
 * have to be prepared before the entry is applied. A write from the reserve is admitted on its own.
 */
export function canShareEntry(command: Command): boolean {
  if (reserveUseOf(command) !== undefined) return false;
  if (command.kind !== 'txn') return command.kind === 'put';
  const { compares, success, failure } = command;
  return compares.length + failure.length === 0 && success.length === 1 && success[0]?.kind === 'add';
}

export function isBatch(data: Uint8Array): boolean {
  return data[0] === COMMAND_TAG;
}

interface Batched {
  readonly data: Uint8Array;
  readonly isBatchable: boolean;
  /** Commands of one batch need the same feature level, because the leader accepts or rejects them together. */
  readonly level: number;
}

/** Splits `commands` into consecutive batches, one per log entry, and returns the number of commands in each. */
export function batchLengths(commands: readonly Batched[]): readonly number[] {
  const lengths: number[] = [];
  let length = 0;
  let bytes = 0;
  let batchLevel = 0;
  for (const { data, isBatchable, level } of commands) {
    const joins = isBatchable && level === batchLevel && bytes > 0 && bytes + data.length <= LIMITS.batchBytesMax;
    batchLevel = level;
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

/** Decodes the commands of an entry. A leader's first entry has none. */
export function decodeCommands(data: Uint8Array): readonly LoggedCommand[] {
  return data.length === 0 ? [] : commandsIn(data).map(decodeCommand);
}

/** Returns an entry's encoded commands as views into `data`. An entry that is not a batch holds a single command. */
export function commandsIn(data: Uint8Array): readonly Uint8Array[] {
  if (!isBatch(data)) return [data];
  const commands: Uint8Array[] = [];
  const reader = new WireReader(data);
  while (reader.has(COMMAND_TAG)) commands.push(reader.bytes());
  if (!reader.isAt(data.length))
    throw new InvariantError('malformed command batch in a log entry', { bytes: data.length });
  return commands;
}
