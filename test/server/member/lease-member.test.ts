import { expect, it } from 'vitest';
import { systemClock } from '../../../server/lib/clock.js';
import { seededRandom } from '../../../server/lib/random.js';
import { LEASES_MAX, NodeLeaseMember } from '../../../server/member/lease-member.js';
import type { RaftNode } from '../../../server/node/raft-node.js';

it(`LeaseGrant fails with TOO_MANY_LEASES beyond ${LEASES_MAX} leases`, () => {
  const leases = { size: LEASES_MAX - 1 };
  const node = { machine: { leases } } as unknown as RaftNode;
  const deps = { node, clock: systemClock, random: seededRandom(1), clusterId: 1n, electionMs: 1_000 };
  const member = new NodeLeaseMember(deps);
  expect(member.grantCommand({ id: 7n, ttl: 60n })).toEqual({ kind: 'leaseGrant', id: 7n, ttlMs: 60_000 });
  leases.size += 1;
  expect(() => member.grantCommand({ id: 7n, ttl: 60n })).toThrow('TOO_MANY_LEASES: there are 1000000 already');
});
