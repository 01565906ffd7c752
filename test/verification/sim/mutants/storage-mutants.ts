/** Mutants of the storage layer: atomicity, syncs, the order of writes to the log and the state, and checksums. */
import { DISK_LOSS } from './focus.ts';
import type { Mutant } from './mutant.ts';
import * as NARROW from './narrow-focus.ts';

const CRASH_STEPS = 'test/verification/sim/restore/crash-steps.slow.test.ts';

export const STORAGE_MUTANTS: readonly Mutant[] = [
  {
    name: 'applied index in a separate write',
    focus: NARROW.CRASHES,
    hazard: 'A crash between the two writes leaves the state ahead of its applied index, so entries are applied twice.',
    replacements: [
      {
        file: 'storage/store-writer.ts',
        find: 'if (ops.length > 0) await this.#engine.write(ops);',
        replace:
          'const { key: appliedKey } = this.#appliedOp(this.#applied);\n' +
          '      await this.#engine.write(ops.filter(({ key }) => !key.equals(appliedKey)));\n' +
          '      await this.#engine.write(ops.filter(({ key }) => key.equals(appliedKey)));',
      },
    ],
  },
  {
    name: 'txn not atomic over a crash',
    focus: NARROW.CRASHES,
    hazard:
      'The first write of a transaction is stored in a different batch than the rest, so a crash can separate them.',
    replacements: [
      {
        file: 'storage/store-writer.ts',
        find: 'if (ops.length > 0) await this.#engine.write(ops);',
        replace:
          'const isLater = ({ key }: EngineOp): boolean => key.length === 18 && key[5] === 4 && key.readUInt32BE(14) > 0;\n' +
          '      await this.#engine.write(ops.filter((op) => !isLater(op)));\n' +
          '      await this.#engine.write(ops.filter(isLater));',
      },
    ],
  },
  {
    name: 'log skips its sync',
    hazard: 'An append resolves before its record is durable, so a power cut loses acknowledged entries and votes.',
    replacements: [
      {
        file: 'storage/log/segment-log.ts',
        find: '    await written;',
        replace: '    written.catch(() => undefined);',
      },
    ],
  },
  {
    name: 'new segment without a sync of its folder',
    hazard: 'A power cut loses the name of a segment that holds acknowledged entries.',
    replacements: [
      {
        file: 'storage/log/segment-files.ts',
        find: '    throw error;\n  }\n  await folder.sync();',
        replace: '    throw error;\n  }',
      },
    ],
  },
  {
    name: 'last record not synced again at startup',
    focus: NARROW.FAILED_SYNCS,
    hazard: 'After a kill or a failed sync, the member relies on a record that is only in the page cache.',
    replacements: [
      { file: 'storage/log/segment-log.ts', find: '      await activeFile.write(tail.bytes, tail.at);\n', replace: '' },
    ],
  },
  {
    name: 'log trimmed before the flush',
    focus: NARROW.SHORT_LOGS,
    hazard: 'The log drops entries whose state is only in the memory of the engine, so a crash loses them.',
    replacements: [
      {
        file: 'storage/store-writer.ts',
        find: 'if (trimTo !== undefined && trimTo.index <= this.#flushedIndex) this.#flushedStart = trimTo;',
        replace: 'if (trimTo !== undefined && trimTo.index <= this.#applied.index) this.#flushedStart = trimTo;',
      },
    ],
  },
  {
    name: 'state written before its entries are durable',
    focus: NARROW.LAGGING_FOLLOWERS,
    hazard:
      'The engine flushes the state of entries that the log can lose in a crash. ' +
      'The rule that Raft applies only durable entries is removed.',
    replacements: [
      {
        file: 'raft/log.ts',
        find: 'return Math.min(this.#commitIndex, this.#stableIndex);',
        replace: 'return this.#commitIndex;',
      },
      {
        file: 'raft/log.ts',
        find: "    assert(appliedIndex <= stableIndex, 'applied <= stable', pointers);\n",
        replace: '',
      },
      {
        file: 'storage/store-writer.ts',
        find: '      await appended;\n      if (ops.length > 0) await this.#engine.write(ops);',
        replace: '      await Promise.all([appended, this.#engine.write(ops)]);',
      },
    ],
  },
  {
    name: 'snapshot installed without a flush',
    focus: NARROW.SHORT_LOGS,
    hazard: 'The log names a generation of the state that a crash can still erase.',
    replacements: [
      { file: 'storage/snapshot/snapshot-writer.ts', find: '    await this.#target.engine.flush();\n', replace: '' },
    ],
  },
  {
    name: 'forced cluster installed without a flush',
    hazard: 'The log of a forced cluster starts after a state that a crash can still erase.',
    replacements: [
      {
        file: 'storage/store-writer.ts',
        find: '      await this.#engine.flush();\n      await this.#append({ ...forcedLog',
        replace: '      await this.#append({ ...forcedLog',
      },
    ],
    test: { file: CRASH_STEPS, title: 'a forced recovery leaves' },
  },
  {
    name: 'old generation deleted before the log record',
    focus: NARROW.SHORT_LOGS,
    hazard: 'A crash during the installation of a snapshot leaves a log that names a deleted state.',
    replacements: [
      {
        file: 'storage/engine-member-store.ts',
        find: '    await this.#writer.install(installation);',
        replace: '    await this.#cleaner.clean(keys.stateRange(old));\n    await this.#writer.install(installation);',
      },
    ],
  },
  {
    name: 'snapshot installed without a sync',
    focus: NARROW.SHORT_LOGS,
    hazard: 'A follower acknowledges a snapshot before the log names it, so a crash can still erase it.',
    replacements: [
      {
        file: 'storage/log/segment-log.ts',
        find: 'const needsRecord = changesVote || batch.metadata !== undefined ||',
        replace: 'const needsRecord = changesVote || (batch.metadata !== undefined && !batch.discardsEntries) ||',
      },
    ],
  },
  {
    name: 'no replay at startup',
    focus: NARROW.CRASHES,
    hazard: 'A restarted member uses a state that lacks committed entries which it has already applied.',
    replacements: [
      {
        file: 'node/apply/replay.ts',
        find: 'if (divergedIndex !== undefined) return loaded;',
        replace: 'if (divergedIndex !== 0) return loaded;',
      },
    ],
  },
  {
    name: 'truncated entries stay on disk',
    hazard: 'Recovery does not drop a replaced log suffix, so the old entries reappear after a restart.',
    replacements: [
      {
        file: 'storage/log/read-log.ts',
        find: '    while ((entries.at(-1)?.index ?? -1) >= firstReplaced) entries.pop();\n',
        replace: '',
      },
      {
        file: 'storage/log/read-log.ts',
        find: 'if (entry.index > startIndex) entries.push(entry);',
        replace: 'if (entry.index > startIndex) entries[entry.index - startIndex - 1] = entry;',
      },
    ],
    test: { file: CRASH_STEPS, title: 'a shorter append leaves' },
  },
  {
    name: 'record checksum not verified',
    focus: DISK_LOSS,
    hazard: 'A corrupt record of the state is accepted as valid.',
    replacements: [
      {
        file: 'storage/codec/record.ts',
        find: 'record.readUInt32BE(0) === checksum(key, keyStart, record)',
        replace: 'checksum(key, keyStart, record) >= 0',
      },
    ],
  },
  {
    name: 'log checksum not verified',
    focus: DISK_LOSS,
    hazard: 'A corrupt or torn record of the log is accepted as valid.',
    replacements: [
      {
        file: 'storage/log/segment-format.ts',
        find: '    if (crc32(padded) !== content.readUInt32BE(end + 4)) break;\n',
        replace: '',
      },
    ],
  },
  {
    name: 'boots not counted',
    hazard: 'Forward, proposal and read IDs repeat after a restart, so an old response completes a new request.',
    replacements: [{ file: 'storage/open-member-store.ts', find: 'boot: metadata.boot + 1', replace: 'boot: 1' }],
    test: { file: CRASH_STEPS, title: 'a higher boot count' },
  },
];
