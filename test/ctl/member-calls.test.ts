/** Asking the members in turn. */
import { setTimeout as delay } from 'node:timers/promises';
import { QuorateError } from '@quorate/client';
import { ClusterDefinition } from '@quorate/proto/etcd/cluster.js';
import { expect, it } from 'vitest';
import { type AskOptions, MemberCalls } from '../../ctl/cluster/member-calls.js';

const REFUSAL_MS = 300;

class RefusingMembers extends MemberCalls {
  override async at(
    ...[member, , , , { timeoutMs = 0 } = {}]: [string, unknown, unknown, unknown, AskOptions?]
  ): Promise<never> {
    await delay(Math.min(timeoutMs, REFUSAL_MS));
    if (timeoutMs < REFUSAL_MS) throw new QuorateError('TIMEOUT', { member, outcome: 'unknown' });
    throw new QuorateError('UNHEALTHY_CLUSTER', { member, outcome: 'notApplied' });
  }
}

it('a write that was refused is not sent again when no time is left for the answer', async () => {
  const target = { addresses: ['a:1'], timeoutMs: 700, lookMs: 700, tls: undefined, auth: undefined };
  const calls = new RefusingMembers(target, new AbortController().signal);
  const { memberRemove } = ClusterDefinition.methods;
  const removed = calls.any(ClusterDefinition, memberRemove, memberRemove.requestType.fromPartial({}), {
    isWrite: true,
  });
  await expect(removed).rejects.toMatchObject({ code: 'UNHEALTHY_CLUSTER', outcome: 'notApplied' });
  calls.close();
});
