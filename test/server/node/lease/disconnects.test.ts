import { describe, expect, it } from 'vitest';
import { systemClock } from '../../../../server/lib/clock.ts';
import { Disconnects } from '../../../../server/node/lease/disconnects.ts';
import { Outages } from '../../../../server/node/lease/outages.ts';
import type { ReadWaiter } from '../../../../server/node/read/revision-waits.ts';

describe('the grace period before the lease of a disconnected client expires', () => {
  it('nearly stops counting down while the leader cannot confirm its quorum', () => {
    let now = 0;
    const reads: ReadWaiter[] = [];
    const clock = { ...systemClock, now: () => now };
    const disconnects = new Disconnects({
      term: 1,
      clock,
      leases: new Map(),
      outages: new Outages(),
      read: (read) => reads.push(read),
      requestTimeoutMs: 60_000,
    });
    const confirmAfter = (ms: number) => {
      now += ms;
      disconnects.step(now);
      reads.pop()?.ready();
    };
    const binding = { graceMs: 200, sequence: 1n, epoch: '' };
    disconnects.disconnected(7n, { ...binding, epoch: disconnects.renewed(7n, binding) ?? '' });

    for (const ms of [0, 10_000, 80]) confirmAfter(ms);
    expect([...disconnects.due.keys()]).toEqual([]);
    confirmAfter(20);
    expect([...disconnects.due.keys()]).toEqual([7n]);
  });
});
