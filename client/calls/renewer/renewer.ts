/**
 * The worker thread that renews leases, so that they survive a briefly blocked main event loop. It stops renewing a
 * lease once the main loop has not run for half the TTL, so that a hung process loses its locks.
 */
import { parentPort, workerData } from 'node:worker_threads';
import { Authenticator, noTokens } from '../authenticator.js';
import { ClusterGuard } from '../guard/cluster-guard.js';
import { GuardedConnection } from '../guard/guarded-connection.js';
import { probe } from '../guard/probe.js';
import type { KeptLease } from '../stream/kept-lease.js';
import { LeaseKeeper } from '../stream/lease-keeper.js';
import { MemberRotation, type DiscoveredMembers } from '../../core/member-rotation.js';
import { StreamRotation } from '../../core/stream-rotation.js';
import { silentLogger } from '../../lib/logger.js';
import { systemRandom } from '../../lib/random.js';
import { Connections } from '../../transport/connections.js';
import type { MemberConnection } from '../../transport/transport.js';
import { GrpcTransport } from '../../transport/grpc-transport.js';
import { LeaseTable, sharedClock } from './lease-table.js';
import type { FromRenewer, RenewerData, ToRenewer } from './messages.js';

const { memory, addresses, tls, auth, proxy, identity } = workerData as RenewerData;
const table = new LeaseTable(memory);
const connections = new Connections(new GrpcTransport(tls, proxy), sharedClock);
const connectionTo = (address: string): MemberConnection =>
  new GuardedConnection(guard, address, connections.to(address));
const discovered: DiscoveredMembers = { addresses: [] };
const loginRotation = new MemberRotation(addresses, systemRandom, discovered);
const tokens = auth === undefined ? noTokens : new Authenticator(auth, loginRotation, connectionTo);
const guard = new ClusterGuard({
  endpoints: addresses,
  discovered,
  clock: sharedClock,
  logger: silentLogger,
  connectionTo: (address) => connections.to(address),
  probe: (connection) => probe({ tokens, auth }, connection),
  isPassive: true,
});
const keeper = new LeaseKeeper({
  rotation: new StreamRotation(addresses, systemRandom, discovered),
  connectionTo,
  identity,
  tokens,
  logger: { warn: (text) => post({ kind: 'warning', text }) },
  clock: sharedClock,
  random: systemRandom,
  mayRenew: ({ ttlMs }) => sharedClock.now() - table.tickedAt < ttlMs / 2,
});
const leases = new Map<number, KeptLease>();

const post = (message: FromRenewer): void => parentPort?.postMessage(message);

function keep({ slot, granted }: Extract<ToRenewer, { readonly kind: 'keep' }>): void {
  const lease: KeptLease = keeper.keep(granted, {
    onRenewed(marginMs, sent) {
      table.write(slot, { sent, ttlMs: lease.ttlMs });
      post({ kind: 'renewed', slot, marginMs });
    },
    onBinding: (isBound) => post({ kind: 'binding', slot, isBound }),
    onDisconnected(disconnectedAt) {
      table.write(slot, { ...(table.read(slot) ?? granted), disconnectedAt });
      post({ kind: 'disconnected', slot });
    },
    // The main thread detects overdue renewals itself, from the times in shared memory.
    onRisk: () => undefined,
    onLost() {
      leases.delete(slot);
      post({ kind: 'lost', slot });
    },
  });
  leases.set(slot, lease);
}

parentPort?.on('message', (message: ToRenewer) => {
  if (message.kind === 'keep') return keep(message);
  if (message.kind === 'cluster') return guard.use(message.clusterId);
  if (message.kind === 'fallbackMember') {
    const { address } = message;
    discovered.fallbackMember = address;
    discovered.addresses = address === undefined ? [] : [address];
    return;
  }
  const { kind, slot } = message;
  const lease = leases.get(slot);
  if (kind === 'verify') {
    if (lease !== undefined) keeper.verify(lease);
    return;
  }
  leases.delete(slot);
  if (lease !== undefined) keeper.release(lease);
  post({ kind: 'released', slot });
});
post({ kind: 'started' });
