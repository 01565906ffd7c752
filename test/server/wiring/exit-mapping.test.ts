/**
 * Tests the mapping of storage errors to exit reasons. Corruption is distinct from a failed write, and comes with
 * advice.
 */
import { expect, test } from 'vitest';
import { exitReasonForFatal, startFailure } from '../../../server/wiring/exit-mapping.ts';
import { InvariantError } from '../../../common/assert.ts';
import { diskFailure, loopFailure } from '../../../server/node/fatal.ts';
import { LostEntriesError } from '../../../server/raft/log.ts';
import { EngineError } from '../../../server/storage/engine/engine.ts';
import {
  CORRUPTION_ADVICE,
  DataDirectoryError,
  StorageCorruptionError,
} from '../../../server/storage/storage-errors.ts';

const corrupt = new StorageCorruptionError('log entry 7 is corrupt', 7);
const damaged = new EngineError('CORRUPTION', '/data/rocksdb/000004.log is damaged');

test.each([
  [corrupt, 'badDataDir', `log entry 7 is corrupt. ${CORRUPTION_ADVICE}`],
  [damaged, 'badDataDir', `/data/rocksdb/000004.log is damaged. ${CORRUPTION_ADVICE}`],
  [new DataDirectoryError('FORMAT_UNKNOWN', 'it is newer'), 'badDataDir', 'it is newer'],
  [
    new EngineError('LOCKED', 'rocksdb'),
    'dataDirLocked',
    'the data directory is in use by another process (rocksdb). A running process holds the lock, which ends with that process. Never delete the LOCK file: two processes would then destroy the data',
  ],
  [new EngineError('UNSUPPORTED', 'no binding'), 'storageUnavailable', 'no binding'],
  [new EngineError('IO', 'EIO'), 'storageWriteFailed', 'EIO'],
  [new InvariantError('a bug'), 'invariantBroken', 'a bug'],
])('the startup error "%s" maps to the exit reason %s', (error, reason, message) => {
  expect(startFailure(error)).toMatchObject({ name: 'FatalError', reason, message, cause: error });
});

test('the error for corrupt data explains how to recover with a quorum, without a quorum, and with no intact member', () => {
  expect(CORRUPTION_ADVICE).toMatch(
    /majority without this member, remove it .* --force-new-cluster\. .* `quorate restore`/,
  );
});

const forbidden = Object.assign(new Error("EACCES: permission denied, open '/data/identity.json'"), {
  code: 'EACCES',
  path: '/data/identity.json',
});

test.each([
  forbidden,
  new EngineError('IO', `the engine failed: ${forbidden}`, { cause: forbidden }),
  new EngineError('IO', 'rocksdb: IO error: while open a file for lock: /data/rocksdb/LOCK: Permission denied'),
])('a file permission error at startup is reported as badDataDir, with advice to run chown: %s', (error) => {
  expect(startFailure(error)).toMatchObject({
    reason: 'badDataDir',
    message: expect.stringMatching(/\/data\/.* must belong to user \d+, which runs this process: see chown -R$/),
  });
});

test('the mapping of startup errors to exit reasons passes an unrecognized error through unchanged', () => {
  const error = new TypeError('a bug');
  expect(startFailure(error)).toBe(error);
});

test.each([
  [corrupt, 'badDataDir'],
  [damaged, 'badDataDir'],
  [new EngineError('IO', 'EIO'), 'storageWriteFailed'],
  [new InvariantError('a bug'), 'invariantBroken'],
])('the runtime error "%s" maps to the exit reason %s', (error, reason) => {
  expect(exitReasonForFatal(diskFailure(error))).toBe(reason);
});

test('a member that lost acknowledged log entries reports that its data directory may be an old copy', () => {
  const fatal = loopFailure(new LostEntriesError(46, 5));
  expect(exitReasonForFatal(fatal)).toBe('badDataDir');
  expect(fatal.error).toMatchObject({ message: expect.stringMatching(/entry 46, and its log ends at 5: .* old copy/) });
});
