import { GrantDescribeResponse } from '../../../../proto/gen/quorate/v1/coordination.ts';
import { describe, expect, it } from 'vitest';
import type { QueueReply } from '../../../../server/member/grant-member.ts';
import { encodeDescribe } from '../../../../server/rpc/coordination/grant-response.ts';
import type { GrantEntry } from '../../../../server/state/model/grant-entry.ts';
import { acquire } from '../../state/grant-commands.ts';

const header = { clusterId: 1n, memberId: 1n, revision: 1, raftTerm: 1 };

function entries(kind: string, count: number): readonly GrantEntry[] {
  return Array.from({ length: count }, (_, place) => ({
    ...acquire(`${kind}${place}`, 1n, { owner: kind }),
    place,
    isFirst: false,
    cameMs: 0,
    grantedMs: 0,
    token: kind === 'holder' ? place + 1 : 0,
    slots: [],
    barsUntilMs: 0,
  }));
}

function queue(holders: number, waiters: number): QueueReply {
  const granted = entries('holder', holders);
  const waiting = entries('waiter', waiters);
  return { name: 'n', change: 1, granted, grantedCount: holders, waiting, waitingCount: waiters };
}

const waitsOf = (...queues: readonly QueueReply[]) => {
  const { waits, moreWaits } = GrantDescribeResponse.decode(
    encodeDescribe({ header, queues, more: false, time: { timeMs: 0, estimatedMs: 0 } }),
  );
  return { count: waits.length, moreWaits, first: waits[0] };
};

describe('the wait-for graph in a Coordination.Describe response', () => {
  it('has an edge for each waiter and holder of a lock', () => {
    const first = {
      name: Buffer.from('n'),
      attempt: 'waiter0',
      owner: 'waiter',
      holder: 'holder0',
      holderOwner: 'holder',
    };
    expect(waitsOf(queue(2, 3), queue(1, 1))).toEqual({ count: 7, moreWaits: false, first });
  });

  it('is truncated at 10,000 edges, which the moreWaits flag reports', () => {
    expect(waitsOf(queue(100, 100))).toMatchObject({ count: 10_000, moreWaits: false });
    expect(waitsOf(queue(100, 100), queue(1, 1))).toMatchObject({ count: 10_000, moreWaits: true });
  });
});
