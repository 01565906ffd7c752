/** etcd's gRPC service v3lockpb.Lock. As in etcd, contenders queue by creating keys under the lock's name. */
import { LockDefinition } from '@quorate/proto/etcd/lock.js';
import { bytesFrom, byteStringFrom } from '../../lib/bytes.js';
import type { Member } from '../../member/member.js';
import { type KeyQueueDeps, enqueueBytes, KeyQueue } from '../../member/concurrency/key-queue.js';
import { headerOnly, headerToWire } from '../kv/kv-response.js';
import { assertFits, type KvLimits } from '../kv/kv-service.js';
import { deleteRangeFrom } from '../kv/kv-request.js';
import { type OwnLeases, withLease } from '../lease/own-lease.js';
import { withUnknownStatus } from './unknown-status.js';
import { type UnaryCalls, WAITING } from '../call/unary-calls.js';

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
