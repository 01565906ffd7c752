import { describe, expect, it } from 'vitest';
import { systemClock } from '../../../../server/lib/clock.ts';
import { LeaderLoss } from '../../../../server/rpc/call/leader-loss.ts';
import { LongCalls } from '../../../../server/rpc/call/long-calls.ts';
import { StreamGuard } from '../../../../server/rpc/call/stream-guard.ts';
import { FakeMember } from '../fake-member.ts';
import { noCredentials, openAuth } from '../open-auth.ts';

const needsLeader = true;

function start() {
  const member = new FakeMember();
  const longCalls = new LongCalls();
  const guard = new StreamGuard({
    member,
    longCalls,
    leaderLoss: new LeaderLoss(member, systemClock, 1),
    auth: openAuth,
  });
  const endCodes: string[] = [];
  const subscribe = (requiresLeader = false) =>
    guard.subscribe({ credentials: noCredentials, requiresLeader }, ({ code }) => endCodes.push(code));
  return { member, longCalls, endCodes, subscribe };
}

describe('StreamGuard (ends streams that a member cannot serve)', () => {
  it('ends open and new streams with STOPPED at shutdown', () => {
    const { longCalls, endCodes, subscribe } = start();
    subscribe();
    longCalls.stop();
    expect(endCodes).toEqual(['STOPPED']);
    subscribe(needsLeader);
    expect(endCodes).toEqual(['STOPPED', 'STOPPED']);
  });

  it('rejects a stream on a learner', () => {
    const { member, longCalls, endCodes, subscribe } = start();
    member.isLearner = true;
    subscribe(needsLeader);
    longCalls.stop();
    expect(endCodes).toEqual(['NOT_ON_LEARNER']);
  });

  it('does not end a stream on leader loss or shutdown once the stream is removed from the guard', async () => {
    const { member, longCalls, endCodes, subscribe } = start();
    subscribe(needsLeader)();
    member.setReady(false);
    await new Promise((resolve) => setTimeout(resolve, 20));
    longCalls.stop();
    expect(endCodes).toEqual([]);
  });

  it('ends a stream only once if a leader loss is followed by a shutdown', async () => {
    const { member, longCalls, endCodes, subscribe } = start();
    subscribe(needsLeader);
    member.setReady(false);
    await expect.poll(() => endCodes).toEqual(['NO_LEADER']);
    subscribe(needsLeader);
    expect(endCodes).toEqual(['NO_LEADER', 'NO_LEADER']);
    longCalls.stop();
    expect(endCodes).toHaveLength(2);
  });
});
