/**
 * The worker thread that renews leases, so that they survive a briefly blocked main event loop. It stops renewing a
 * lease once the main loop has not run for half the TTL, so that a hung process loses its locks.
 */
import { parentPort, workerData } from 'node:worker_threads';
import { createConnectivity } from '../connectivity.ts';
import { CredentialSource } from '../credentials.ts';
import type { KeptLease } from '../stream/kept-lease.ts';
import { LeaseKeeper } from '../stream/lease-keeper.ts';
import { silentLogger } from '../../lib/logger.ts';
import { systemRandom } from '../../lib/random.ts';
import { GrpcTransport } from '../../transport/grpc-transport.ts';
import { LeaseTable, sharedClock } from './lease-table.ts';
import { readPassword } from '../../transport/password-file.ts';
import type { FromRenewer, RenewerData, ToRenewer } from './messages.ts';

const { memory, addresses, tls, auth, proxy, identity } = workerData as RenewerData;
const table = new LeaseTable(memory);
const logger = { warn: (text: string): void => post({ kind: 'warning', text }) };
const connectivity = createConnectivity({
  transport: new GrpcTransport(tls, proxy),
  endpoints: addresses,
  auth: auth && new CredentialSource(auth, readPassword, sharedClock, logger),
  tls,
  clock: sharedClock,
  random: systemRandom,
  logger: silentLogger,
  isPassive: true,
});
// This thread never learns the size of the cluster, and must not mistake a minority for an outage.
connectivity.rotation.memberCount = Infinity;
const keeper = new LeaseKeeper({
  ...connectivity,
  identity,
  logger,
  clock: sharedClock,
  random: systemRandom,
  mayRenew: ({ ttlMs }) => sharedClock.now() - table.tickedAt < ttlMs / 2,
});
const leases = new Map<number, KeptLease>();

const post = (message: FromRenewer): void => parentPort?.postMessage(message);

function keep({ slot, granted, login }: Extract<ToRenewer, { readonly kind: 'keep' }>): void {
  if (login !== undefined) connectivity.authenticator?.adopt(login);
  const lease: KeptLease = keeper.keep(granted, {
    onRenewed(marginMs, sent) {
      table.write(slot, { sent, ttlMs: lease.ttlMs, lapses: lease.lapses });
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
  if (message.kind === 'cluster') return connectivity.guard?.use(message.clusterId);
  if (message.kind === 'fallbackMember') {
    connectivity.rotation.discovered = message.address === undefined ? [] : [message.address];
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
