import { expect, it } from 'vitest';
import { silentLogger } from '../../../server/lib/logger.ts';
import { Scrubber } from '../../../server/storage/scrubber.ts';
import { EngineError } from '../../../server/storage/engine/engine.ts';
import { VirtualClock } from '../node/virtual-clock.ts';

const MIB_A_ROUND = 60;

/** Creates a scrubber on a fake store, whose passes fail with the error that `fault` returns. */
function setup(fault: (round: number) => Error | undefined) {
  const clock = new VirtualClock();
  const seen = { rounds: 0, mib: 0, failures: [] as unknown[] };
  const check = new Scrubber({
    store: {
      async checkFiles(pause) {
        seen.rounds += 1;
        for (let mib = 0; mib < MIB_A_ROUND; mib += 1) {
          await pause();
          seen.mib += 1;
        }
        const error = fault(seen.rounds);
        if (error !== undefined) throw error;
      },
    },
    clock,
    logger: silentLogger,
  });
  void check.corruption.then((error) => seen.failures.push(error));
  check.start();
  return { clock, seen, check };
}

it('the background disk scrubber verifies all database files within a minute, and repeats until stopped', async () => {
  const { clock, seen, check } = setup(() => undefined);
  await clock.advance(59_000);
  expect(seen).toMatchObject({ rounds: 1, mib: MIB_A_ROUND });
  await clock.advance(60_000);
  expect(seen.rounds).toBeGreaterThan(1);
  check.stop();
  const { mib } = seen;
  await clock.advance(60_000);
  expect(seen.mib).toBe(mib);
  expect(seen.failures).toEqual([]);
});

it('the background disk scrubber reports corruption as fatal, and retries after other errors', async () => {
  const corruption = new EngineError('CORRUPTION', '8.sst is damaged');
  const { clock, seen } = setup((round) => (round === 3 ? corruption : new EngineError('IO', 'too many open files')));
  await clock.advance(2 * 60_000);
  expect(seen.failures).toEqual([]);
  await clock.advance(10 * 60_000);
  expect(seen).toMatchObject({ rounds: 3, failures: [corruption] });
});
