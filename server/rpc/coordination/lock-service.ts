/** etcd's gRPC service v3lockpb.Lock. As in etcd, contenders queue by creating keys under the lock's name. */
import { LockDefinition } from '../../../proto/gen/etcd/lock.ts';
import { bytesFrom, byteStringFrom } from '../../lib/bytes.ts';
import type { Member } from '../../member/member.ts';
import { type KeyQueueDeps, enqueueBytes, KeyQueue } from '../../member/concurrency/key-queue.ts';
import { headerOnly, headerToWire } from '../kv/kv-response.ts';
import { assertFits, type KvLimits } from '../kv/kv-service.ts';
import { deleteRangeFrom } from '../kv/kv-request.ts';
import { type OwnLeases, withLease } from '../lease/own-lease.ts';
import { withUnknownStatus } from './unknown-status.ts';
import { type UnaryCalls, WAITING } from '../call/unary-calls.ts';

export interface LockDeps extends KeyQueueDeps {
  readonly kv: Pick<Member, 'txn' | 'deleteRange'>;
  readonly leases: OwnLeases;
}

export function serveLocks(unary: UnaryCalls, deps: LockDeps, limits: KvLimits): void {
  const { lock, unlock } = LockDefinition.methods;
  const calls = withUnknownStatus(unary);

  calls.serve(
    LockDefinition,
    lock,
    async ({ name, lease }, context) => {
      assertFits({ requestBytes: enqueueBytes(name.length, 0) }, limits);
      const line = new KeyQueue(deps, byteStringFrom(name));
      const { key, acquiredHeader } = await context.waiting((options) =>
        withLease(deps.leases, lease, options, (id) => line.enter(id, undefined, options)),
      );
      return { header: headerToWire(acquiredHeader), key: bytesFrom(key) };
    },
    WAITING,
  );

  calls.serve(LockDefinition, unlock, async ({ key }, context) => {
    assertFits(context, limits);
    const command = deleteRangeFrom({ key, rangeEnd: Buffer.alloc(0), prevKv: false });
    return headerOnly(await deps.kv.deleteRange(command, context.options));
  });
}
