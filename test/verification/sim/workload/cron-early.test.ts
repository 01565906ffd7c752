import { describe, expect, it } from 'vitest';
import { MemberTime } from '../../../../client/core/member-time.ts';
import { FEATURE_LEVEL } from '../../../../server/lib/feature-level.ts';
import { silentLogger } from '../../../../server/lib/logger.ts';
import { QuorumClock } from '../../../../server/node/quorum-clock.ts';
import { earlyMsMax } from './cron-early.ts';

const START = Date.UTC(2030, 0, 1);
const TICK_MS = 100;

/**
 * Returns how far ahead of true time a new client is after its first reply. All wall clocks are correct, but the
 * member's monotonic clock runs at `rate`, and its peers have not responded for `silentMs`.
 */
function newClientAheadMs(rate: number, silentMs: number): number {
  let trueMs = 0;
  const clock = { now: () => trueMs * rate, wallTime: () => START + trueMs };
  const member = new QuorumClock({
    raft: { id: 1n, conf: { voters: [1n, 2n, 3n], learners: [] } },
    boot: 1,
    transport: { send: () => undefined, levelOf: () => FEATURE_LEVEL },
    clock,
    logger: silentLogger,
    options: { electionMs: 1_000 },
  });
  member.receive(2n, { kind: 'clockResponse', boot: 1, sentAt: 0, wallMs: START, timeMs: START });
  while (trueMs < silentMs) {
    trueMs += TICK_MS;
    member.tick(clock.now());
  }
  const { timeMs, leadMs } = member.read();
  const client = new MemberTime();
  client.update(timeMs, 0, leadMs);
  return (client.wallTime(0) ?? NaN) - clock.wallTime();
}

describe('earlyMsMax', () => {
  it.each([
    { rate: 1.04, clockRate: 0.4, silentMs: 4_000 },
    { rate: 1.1, clockRate: 1, silentMs: 30_000 },
  ])(
    'covers the drift that a member at rate $rate gained in $silentMs ms before the process started',
    ({ rate, clockRate, silentMs }) => {
      const slackMs =
        earlyMsMax(clockRate, { clusterAgeMs: silentMs, processAgeMs: 0 }) - newClientAheadMs(rate, silentMs);
      expect(slackMs).toBeGreaterThanOrEqual(0);
      // The member reaches the bound, except for the allowance for skewed wall clocks.
      expect(slackMs).toBeLessThanOrEqual(51);
    },
  );

  it("allows only for skew and the SDK's drift if the members' clocks do not drift", () => {
    expect(newClientAheadMs(1, 30_000)).toBe(0);
    expect(earlyMsMax(0, { clusterAgeMs: 30_000, processAgeMs: 1_000 })).toBe(61);
  });
});
