import { describe, expect, it } from 'vitest';
import { Outages } from '../../../../server/node/lease/outages.ts';

/** Receives reports of member 1 at these times, about a connection from the time 0. */
function reportedAt(...times: readonly number[]): Outages {
  const outages = new Outages();
  for (const at of times) outages.reported(1n, at, at);
  return outages;
}

describe('a witness', () => {
  it('needs a connection that is older than the disconnect', () => {
    const outages = reportedAt(2_000, 2_250);
    expect([outages.hasWitness(1, 2_000), outages.hasWitness(0, 2_000)]).toEqual([true, false]);
  });

  it('may have responded as early as the previous report, as on a member that was paused', () => {
    expect(reportedAt(1_500, 2_250).hasWitness(1, 2_000)).toBe(false);
  });

  it('is not proved by reports that have waited in a queue', () => {
    expect(reportedAt(2_000, 2_001, 2_002).hasWitness(1, 2_000)).toBe(false);
  });
});
