import { expect, it } from 'vitest';
import { InvariantError } from '../../../common/assert.js';
import { checkLogFault, recordLogFault } from '../../../server/bootstrap/log-fault.js';
import { silentLogger } from '../../../server/lib/logger.js';
import { loopFailure } from '../../../server/node/fatal.js';
import { LostEntriesError, OtherHistoryError } from '../../../server/raft/log.js';
import { MemoryIdentityFile, readIdentity } from '../../../server/storage/data-dir/identity.js';
import { startFailure } from '../../../server/wiring/exit-mapping.js';

const IDENTITY = JSON.stringify({ formatVersion: 1, clusterId: 'a', memberId: '1', engine: 'memory', phase: 'ready' });

it.each([
  [new OtherHistoryError('two leaders in one term', {}), expect.objectContaining({ reason: 'clusterConflict' })],
  [new LostEntriesError(46, 5), expect.objectContaining({ reason: 'badDataDir' })],
  [new InvariantError('match < next', {}), undefined],
])('the next start fails only if the fatal error concerned the stored log: %s', async (error, expected) => {
  const file = new MemoryIdentityFile(IDENTITY);
  await recordLogFault(file, loopFailure(error), silentLogger);
  const started = readIdentity(file).then((identity) => checkLogFault(identity?.logFault));
  expect(await started.catch(startFailure)).toEqual(expected);
});
