import { expect, it } from 'vitest';
import type { LogFields } from '../../../../server/lib/logger.ts';
import { LeaderlessLog } from '../../../../server/member/diagnosis/leaderless-log.ts';
import { VirtualClock } from '../../node/virtual-clock.ts';

it('a member without a leader logs the reason within 10 s, and then once a minute', async () => {
  const clock = new VirtualClock();
  const lines: (LogFields | undefined)[] = [];
  let reason: string | undefined;
  const leaderlessReason = (): string | undefined => reason;
  const log = new LeaderlessLog({
    clock,
    logger: { warn: (_message, fields) => void lines.push(fields) },
    leaderlessReason,
  });
  log.start();
  await clock.advance(30_000);
  expect(lines).toEqual([]);

  reason = 'm2 is away';
  await clock.advance(10_000);
  expect(lines).toEqual([{ reason }]);
  await clock.advance(50_000);
  expect(lines).toHaveLength(1);
  await clock.advance(10_000);
  expect(lines).toHaveLength(2);

  reason = undefined;
  await clock.advance(10_000);
  reason = 'm3 is away';
  await clock.advance(10_000);
  expect(lines.slice(2)).toEqual([{ reason }]);
  log.stop();
  expect(clock.pendingTimers).toBe(0);
});
