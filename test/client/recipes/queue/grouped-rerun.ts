import { Op } from '../../../../client/api/txn.ts';
import type { AddResult } from '../../../../client/wire/txn-wire.ts';
import { groupIdOf } from '../../../../common/recipes/queue-groups.ts';
import { encodeJob, queueKeys } from '../../../../common/recipes/queue.ts';

/** Returns the operation with which a client of 0.11.0 adds a rerun to a group. `add` refuses that combination. */
export function groupedRerunOp(queue: string, id: string, group: string, job: unknown): Op<AddResult> {
  const payload = Buffer.from(JSON.stringify(job));
  const value = encodeJob({ id, groupId: groupIdOf(group), failures: 0, losses: 0, payload });
  const limits = { maxDepth: 100_000, maxGroupDepth: 10_000 };
  const fields = { value, place: 'ready/', id, rerun: true, leavesGroup: false, ...limits };
  return new Op({ kind: 'groupEnqueue', key: queueKeys(queue).prefix, fields });
}
