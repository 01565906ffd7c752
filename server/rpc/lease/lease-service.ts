/** The gRPC service etcdserverpb.Lease. Converts requests and passes them to the member; the leader tracks expiry. */
import { LeaseDefinition } from '@quorate/proto/etcd/lease.js';
import { bytesFrom } from '../../lib/bytes.js';
import type { LeaseMember } from '../../member/lease-member.js';
import { headerToWire } from '../kv/kv-response.js';
import { KeepAliveStream } from './keep-alive-stream.js';
import type { RequestLimiter } from '../call/request-limiter.js';
import type { StreamPorts } from '../call/open-stream.js';
import type { UnaryCalls } from '../call/unary-calls.js';

export interface LeasePorts extends StreamPorts {
  readonly limiter: RequestLimiter;
}

export function serveLeases(calls: UnaryCalls, leases: LeaseMember, ports: LeasePorts): void {
  const { leaseGrant, leaseRevoke, leaseTimeToLive, leaseLeases } = LeaseDefinition.methods;

  calls.serve(LeaseDefinition, leaseGrant, async ({ ID, TTL }, { options }) => {
    const { header, id, ttl } = await leases.grant({ id: ID, ttl: TTL }, options);
    return { header: headerToWire(header), ID: id, TTL: ttl, error: '' };
  });

  calls.serve(LeaseDefinition, leaseRevoke, async ({ ID }, { options }) => {
    const { header } = await leases.revoke(ID, options);
    return { header: headerToWire(header) };
  });

  calls.serve(LeaseDefinition, leaseTimeToLive, async (request, { options }) => {
    const { header, id, ttl, grantedTtl, keys } = await leases.timeToLive(
      { id: request.ID, keys: request.keys },
      options,
    );
    return { header: headerToWire(header), ID: id, TTL: ttl, grantedTTL: grantedTtl, keys: keys.map(bytesFrom) };
  });

  calls.serve(LeaseDefinition, leaseLeases, async (_, { options }) => {
    const { header, ids } = await leases.leases(options);
    return { header: headerToWire(header), leases: ids.map((ID) => ({ ID })) };
  });

  serveKeepAlive(leases, ports);
}

function serveKeepAlive(leases: LeaseMember, { streams, limiter, guard, logger }: LeasePorts): void {
  const { leaseKeepAlive } = LeaseDefinition.methods;
  streams.serve(LeaseDefinition, leaseKeepAlive, (stream) => {
    let unsubscribe = (): void => undefined;
    const keepAlive = new KeepAliveStream(stream, {
      leases,
      caller: guard.callerOf(stream),
      limiter,
      ended: (status) => {
        unsubscribe();
        if (status?.isUnexpected === true)
          logger.error('request failed with an unexpected error', { method: leaseKeepAlive.name });
      },
    });
    unsubscribe = guard.subscribe(stream, (error) => keepAlive.refuse(error));
    return keepAlive;
  });
}
