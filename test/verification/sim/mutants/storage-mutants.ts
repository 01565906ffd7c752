/** Mutants of the storage layer: atomicity, syncs and checksums. */
import { DISK_LOSS } from './focus.ts';
import type { Mutant } from './mutant.ts';
import * as NARROW from './narrow-focus.ts';

export const STORAGE_MUTANTS: readonly Mutant[] = [
  {
    name: 'applied index in a separate write',
    hazard:
      'A power loss between the two writes leaves the state ahead of its applied index, so entries are applied twice.',
    replacements: [
      {
        file: 'storage/engine-member-store.ts',
        find: 'await this.#write(ops, sync);\n    if (sync) this.#durableAppliedIndex',
        replace:
          'const appliedKey = keys.stateKey(this.#generation, keys.appliedSubkey);\n' +
          '    const isApplied = ({ key }: EngineOp): boolean => key.equals(appliedKey);\n' +
          '    await this.#write(ops.filter((op) => !isApplied(op)), sync);\n' +
          '    await this.#write(ops.filter(isApplied), sync);\n' +
          '    if (sync) this.#durableAppliedIndex',
      },
    ],
  },
  {
    name: 'txn not atomic over a crash',
    hazard:
      'The first write of a transaction is stored in a different batch than the rest, so a crash can separate them.',
    replacements: [
      {
        file: 'node/persist/save-queue.ts',
        find: '    const { hardState, entries, writes,',
        replace:
          "    const isLater = (write: StateWrite): boolean => write.kind === 'putRevision' && write.revision.sub > 0;\n" +
          '    const later = pending.writes.filter(isLater);\n' +
          '    pending.writes = pending.writes.filter((write) => !isLater(write));\n' +
          '    const { hardState, entries, writes,',
      },
      {
        file: 'node/persist/save-queue.ts',
        find: 'if (Object.keys(batch).length > 0) await this.#store.save(batch, { sync: pending.mustSync });',
        replace:
          'if (Object.keys(batch).length > 0) await this.#store.save(batch, { sync: pending.mustSync });\n' +
          '    if (later.length > 0) await this.#store.save({ maintenance: later }, { sync: pending.mustSync });',
      },
    ],
  },
  {
    name: 'lost unsynced write not repeated',
    focus: NARROW.UNSYNCED_BATCHES,
    hazard:
      'An unsynced batch is not repeated in the next one, so a power loss can erase it but keep later batches. ' +
      'The 50 ms write delay is removed to produce such batches.',
    replacements: [
      { file: 'node/limits.ts', find: 'lazyWriteMs: 50,', replace: 'lazyWriteMs: 0,' },
      {
        file: 'storage/engine/write-queue.ts',
        find: 'this.#carried = mustSync || this.#mayLose ? [] : fresh;',
        replace: 'this.#carried = [];',
      },
    ],
  },
  {
    name: 'truncated entries stay on disk',
    focus: NARROW.TRUNCATED_LOG,
    hazard: 'A truncated log suffix is not deleted, so it reappears after a restart.',
    replacements: [
      {
        file: 'storage/engine-member-store.ts',
        find: 'for (let stale = expected.index + 1; stale <= this.#lastIndex; stale += 1) {',
        replace: 'for (let stale = expected.index + 1; stale < 0; stale += 1) {',
      },
    ],
  },
  {
    name: 'record checksum not verified',
    focus: DISK_LOSS,
    hazard: 'A corrupt record is accepted as valid.',
    replacements: [
      {
        file: 'storage/codec/record.ts',
        find: 'record.readUInt32BE(0) === checksum(key, keyStart, record)',
        replace: 'checksum(key, keyStart, record) >= 0',
      },
    ],
  },
  {
    name: 'boots not counted',
    hazard: 'Forward, proposal and read IDs repeat after a restart, so an old response completes a new request.',
    replacements: [
      {
        file: 'storage/open-member-store.ts',
        find: '  await engine.write([metaPut(metaKey.boot, codec.encodeNumber(boot))], { sync: true });\n',
        replace: '',
      },
    ],
  },
  {
    name: 'snapshot installed without a sync',
    hazard:
      'A follower acknowledges a snapshot that a power loss can still erase. ' +
      'The later syncs that would hide the bug are removed.',
    replacements: [
      {
        file: 'storage/engine-member-store.ts',
        find: 'this.#saveHardState(ops, hardState);\n    await this.#write(ops, true);',
        replace: 'this.#saveHardState(ops, hardState);\n    await this.#write(ops, false);',
      },
      {
        // Syncing this batch would also make the snapshot install durable.
        file: 'node/persist/save-queue.ts',
        find: 'await this.#store.save(batch, { sync: pending.mustSync });',
        replace: 'await this.#store.save(batch, { sync: pending.mustSync && pending.snapshot === undefined });',
      },
      {
        file: 'storage/engine/write-queue.ts',
        find: 'const mustSync = sync || (hasCarried && fresh.length > 0) || isTooLarge;',
        replace: 'const mustSync = sync;',
      },
    ],
  },
];
