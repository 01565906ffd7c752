import { describe, expect, it } from 'vitest';
import { KeptLease } from '../../../../client/calls/stream/kept-lease.ts';
import { leaseIdFrom } from '../../../../client/core/ids.ts';
import { momentOf } from '../../../../client/core/lease-deadline.ts';
import { VirtualClock } from '../../../server/node/virtual-clock.ts';

const id = leaseIdFrom(1n);
const ttlMs = 10_000;
const ignore = (): void => undefined;

/** Returns a lease with both `releaseOnDisconnect` and `outageGrace`, after two renewals that were offered `epoch`. */
function start(epoch: string) {
  const clock = new VirtualClock();
  const granted = { id, sent: momentOf(clock), ttlMs, reconnectMs: 500, outageGraceMs: 60_000 };
  const lease = new KeptLease(granted, clock, { onRenewed: ignore, onRisk: ignore, onLost: ignore });
  const stream = {};
  const send = () => lease.nextRenewal([stream])(stream);
  for (let round = 0; round < 2; round += 1) lease.answered(stream, send(), { id, ttlMs, epoch });
  return { clock, lease, stream, send };
}

describe('a lease with releaseOnDisconnect and outageGrace', () => {
  it('is not bound by a leader that would end it without a witness', () => {
    const { lease, stream, send } = start('2.1/');
    expect(send().binding?.epoch).toBe('');
    lease.streamBroke(stream);
    expect(lease.isDisconnected).toBe(false);
  });

  it('counts a lapse of its TTL that a late response ends during a disconnect', async () => {
    const { clock, lease, stream, send } = start('2w1/');
    await clock.advance(9_500);
    const late = send();
    await clock.advance(700);
    lease.streamBroke(stream);
    expect([lease.state, lease.lapses]).toEqual(['atRisk', 0]);
    lease.answered(stream, late, { id, ttlMs, epoch: '2w1/' });
    expect([lease.state, lease.lapses]).toEqual(['held', 1]);
  });
});
