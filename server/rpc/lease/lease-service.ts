/** The gRPC service etcdserverpb.Lease. Converts requests and passes them to the member; the leader tracks expiry. */
import { LeaseDefinition, LeaseTimeToLiveResponse } from '../../../proto/gen/etcd/lease.ts';
import { bytesFrom } from '../../lib/bytes.ts';
import { renewerLabel } from '../../lib/renewer-label.ts';
import type { LeaseGrantReply, LeaseMember, LeaseTimeToLiveReply } from '../../member/lease-member.ts';
import { headerOnly, headerToWire } from '../kv/kv-response.ts';
import { KeepAliveStream } from './keep-alive-stream.ts';
import type { RequestLimiter } from '../call/request-limiter.ts';
import type { StreamDeps } from '../call/open-stream.ts';
import type { UnaryCalls } from '../call/unary-calls.ts';
import { encodeWith } from '../framing/codec.ts';

/** The protobuf tag of `LeaseTimeToLiveResponse.keys`: field 5, length-delimited. */
const KEYS_TAG = (5 << 3) | 2;

export interface LeaseDeps extends StreamDeps {
  readonly limiter: RequestLimiter;
}

export function serveLeases(calls: UnaryCalls, leases: LeaseMember, deps: LeaseDeps): void {
  const { leaseGrant, leaseRevoke, leaseTimeToLive, leaseLeases } = LeaseDefinition.methods;

  calls.serve(LeaseDefinition, leaseGrant, async ({ ID, TTL, outageGraceMs }, { options }) =>
    leaseGrantToWire(await leases.grant({ id: ID, ttl: TTL, outageGraceMs }, options)),
  );

  calls.serve(LeaseDefinition, leaseRevoke, async ({ ID }, { options, credentials }) => {
    const sender = renewerLabel(credentials.address(), credentials.clientName?.() ?? '');
    // The SDK revokes its own leases in its session, so this call comes from outside the process of a lock's holder.
    return headerOnly(await leases.revoke(ID, options, sender));
  });

  calls.serve(LeaseDefinition, leaseTimeToLive, async ({ ID, keys }, { options }) =>
    encodeTimeToLive(await leases.timeToLive({ id: ID, keys }, options)),
  );

  calls.serve(LeaseDefinition, leaseLeases, async (_, { options }) => {
    const { header, ids } = await leases.leases(options);
    return { header: headerToWire(header), leases: ids.map((ID) => ({ ID })) };
  });

  serveKeepAlive(leases, deps);
}

export function leaseGrantToWire({ header, id, ttl, outageGraceMs }: LeaseGrantReply) {
  return { header: headerToWire(header), ID: id, TTL: ttl, error: '', outageGraceMs };
}

/** Converts the result without its keys. */
export function timeToLiveToWire({ header, id, ttl, grantedTtl }: LeaseTimeToLiveReply): LeaseTimeToLiveResponse {
  return { header: headerToWire(header), ID: id, TTL: ttl, grantedTTL: grantedTtl, keys: [] };
}

/** Encodes the keys one by one, because a Buffer for each would take more heap than the keys themselves. */
export function encodeTimeToLive(reply: LeaseTimeToLiveReply): Buffer {
  return encodeWith((to) => {
    LeaseTimeToLiveResponse.encode(timeToLiveToWire(reply), to);
    for (const key of reply.keys) to.uint32(KEYS_TAG).bytes(bytesFrom(key));
  });
}

function serveKeepAlive(leases: LeaseMember, { streams, limiter, guard, logger }: LeaseDeps): void {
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
