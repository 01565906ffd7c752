/** A child process that runs a part of the fleet. */
import { subscribe } from 'node:diagnostics_channel';
import type { Socket } from 'node:net';
import tls, { type ConnectionOptions } from 'node:tls';
import { serve } from '../../../harness/remote-process.ts';
import { importSdk } from '../clients.ts';
import { type FleetTarget, type Instance, startInstance } from './instances.ts';

export type ClientRequest =
  | { readonly kind: 'add'; readonly target: FleetTarget; readonly numbers: readonly number[] }
  | { readonly kind: 'count'; readonly revision: number };

export interface ClientCounts {
  /** The watches that have reached the requested revision. */
  readonly watches: number;
  readonly lost: number;
  readonly atRisk: number;
  /** The TCP connections that were ever established. Refused attempts do not count. */
  readonly connections: number;
  readonly openConnections: number;
  readonly cpuMs: number;
  readonly bytes: number;
}

// `etcd3` sends an IP address as the TLS server name, which recent releases of Node.js refuse. Its login has no option for it.
const { connect } = tls;
Object.assign(tls, {
  connect: (options: ConnectionOptions, onSecure: () => void) => connect({ ...options, servername: '' }, onSecure),
});
// Only a regular exit writes a CPU profile.
process.once('SIGTERM', () => process.exit());

const instances: Instance[] = [];
const sockets = { connections: 0, openConnections: 0 };

subscribe('net.client.socket', (message) => {
  const { socket } = message as { readonly socket: Socket };
  socket.once('connect', () => {
    sockets.connections += 1;
    sockets.openConnections += 1;
    socket.once('close', () => (sockets.openConnections -= 1));
  });
});

serve<ClientRequest>(async (request): Promise<ClientCounts | void> => {
  if (request.kind === 'add') {
    const { target, numbers } = request;
    // A request without numbers only loads the SDK, which is not part of a client's cost.
    await importSdk(target.subject);
    return void instances.push(...(await Promise.all(numbers.map((number) => startInstance(target, number)))));
  }
  const { user, system } = process.cpuUsage();
  return {
    watches: instances.filter(({ revision }) => revision >= request.revision).length,
    lost: instances.filter((instance) => instance.isLost()).length,
    atRisk: instances.filter((instance) => instance.isAtRisk()).length,
    ...sockets,
    cpuMs: (user + system) / 1_000,
    bytes: process.memoryUsage.rss(),
  };
});
