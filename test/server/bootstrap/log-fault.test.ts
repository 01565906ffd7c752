import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { InvariantError } from '../../../common/assert.ts';
import { checkLogFault, recordLogFault } from '../../../server/bootstrap/log-fault.ts';
import { recordRemoval } from '../../../server/bootstrap/removal.ts';
import { supervise } from '../../../server/bootstrap/supervise.ts';
import { systemClock } from '../../../server/lib/clock.ts';
import { silentLogger } from '../../../server/lib/logger.ts';
import { type Fatal, loopFailure } from '../../../server/node/fatal.ts';
import { LostEntriesError, OtherHistoryError } from '../../../server/raft/log.ts';
import { MemoryIdentityFile, readIdentity } from '../../../server/storage/data-dir/identity.ts';
import { startFailure } from '../../../server/wiring/exit-mapping.ts';

const IDENTITY = JSON.stringify({ formatVersion: 6, clusterId: 'a', memberId: '1', phase: 'ready' });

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

it('the identity file keeps both a log fault and a removal that are recorded concurrently', async () => {
  const file = new MemoryIdentityFile(IDENTITY);
  await Promise.all([
    recordLogFault(file, loopFailure(new LostEntriesError(46, 5)), silentLogger),
    recordRemoval(file),
  ]);
  expect(await readIdentity(file)).toMatchObject({ logFault: 'lostEntries', isRemoved: true });
});

it.each(['handOver', 'stop'])('a member records a log fault that it finds in the shutdown step %s', async (step) => {
  const identityFile = new MemoryIdentityFile(IDENTITY);
  const write = identityFile.write.bind(identityFile);
  identityFile.write = (text) => nextTurn().then(() => write(text));
  const fatal = Promise.withResolvers<Fatal>();
  const never = new Promise(() => undefined);
  const done = async () => undefined;
  const services = {
    node: {
      fatal: fatal.promise,
      handOver: done,
      // Stopping the node unlocks the data directory.
      stop: async () => expect(await readIdentity(identityFile)).toMatchObject({ logFault: 'lostEntries' }),
      [step]: () => nextTurn(fatal.resolve(loopFailure(new LostEntriesError(46, 5)))),
    },
    clients: { addresses: [], stop: done },
    guard: { conflict: never, stop: done, ended: done },
    missing: { stop: done },
    health: { stop: done },
    scaleDown: { leave: done },
    removed: never,
    tasks: [],
    tasksEnded: done,
  };
  const context = {
    certificates: { close: done },
    probes: { urls: [], serve: done, close: done },
    page: { measured: done, stop: done },
    clock: systemClock,
    logger: silentLogger,
  };
  await supervise(services as never, { identityFile, failure: never } as never, context as never).stop();
  expect(await readIdentity(identityFile)).toMatchObject({ logFault: 'lostEntries' });
});
