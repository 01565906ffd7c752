import { expect, it, onTestFinished, vi } from 'vitest';
import { connect, whenHeld } from '../../../../client/index.ts';
import { leaseIdNumber } from '../../../../client/core/ids.ts';
import { silentLogger } from '../../../../client/lib/logger.ts';
import { QuorateError } from '../../../../server/lib/quorate-error.ts';
import { NodeSessionMember } from '../../../../server/member/session-member.ts';
import { FaultProxy } from '../../../harness/fault-proxy.ts';
import { serveMember } from '../../../server/rpc/served-member.ts';

const WAIT = { timeout: 30_000 };

it('a renewal in the worker thread does not confirm a lock after an outage', {
  tags: 'expensive',
  timeout: 120_000,
}, async () => {
  const member = await serveMember();
  const proxy = await FaultProxy.start(`127.0.0.1:${member.port}`);
  onTestFinished(() => proxy.stop());
  const client = await connect(proxy.endpoint, { leaseRenewer: 'worker', logger: silentLogger, ...WAIT });
  onTestFinished(() => client.close());
  const lease = await client.lease.grant({ ttl: 5_000, outageGrace: 120_000 });
  const lock = await client.mutex('m').acquire({ lease });
  proxy.reject();
  await expect.poll(() => lease.state, WAIT).toBe('atRisk');

  // The session cannot resume, so only the thread's renewals succeed.
  const resume = vi.spyOn(NodeSessionMember.prototype, 'find').mockRejectedValue(new QuorateError('TOO_MANY_REQUESTS'));
  onTestFinished(() => resume.mockRestore());
  const renewedAt = () => member.node.timedLease(leaseIdNumber(lease.id))?.renewedAt ?? 0;
  proxy.resume();
  for (let renewal = 0; renewal < 2; renewal += 1) await expect.poll(renewedAt, WAIT).toBeGreaterThan(renewedAt());
  expect(() => lock.assertHeld()).toThrow('LEASE_AT_RISK');
  resume.mockRestore();
  await whenHeld(lock);
});
