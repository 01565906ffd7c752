/** Checks that the old cluster is stopped before a restore replaces data. It needs no certificate, as it sends nothing. */
import { once } from 'node:events';
import { connect } from 'node:net';
import type { ServerConfig } from '../config/config.ts';
import { addressOf, type EndpointUrl, parseEndpointUrl } from '../lib/endpoint-url.ts';
import { systemErrorCode } from '../storage/files.ts';
import { DataDirectoryError } from '../storage/storage-errors.ts';

/** A peer that does not accept a connection within this time, including the DNS lookup, counts as stopped. */
const CONNECT_TIMEOUT_MS = 3_000;
/**
 * A peer that keeps a silent connection open for this long counts as running. A member waits 10 s for the first bytes,
 * and etcd 5 s. A proxy closes the connection once it has failed to reach the member, possibly after retries.
 */
const HOLD_MS = 4_000;

/** Rejects with DataDirectoryError if a server runs at a peer URL of an initial member or of a later pod. */
export async function refuseRunningPeers(
  { initialCluster, laterPeerUrls }: Pick<ServerConfig, 'initialCluster' | 'laterPeerUrls'>,
  holdMs: number = HOLD_MS,
): Promise<void> {
  const initial = initialCluster.flatMap(({ peerUrls }) => peerUrls.map(parseEndpointUrl));
  const peers = [...initial, ...laterPeerUrls];
  const running = peers[(await Promise.all(peers.map((peer) => isRunning(peer, holdMs)))).indexOf(true)];
  if (running === undefined) return;
  const message = `the peer at ${addressOf(running)} accepts connections: stop all members of the old cluster first. If a proxy or sidecar holds that port for a stopped member, stop it too. If that peer already runs the restored cluster, move this data directory away and restore without --replace`;
  throw new DataDirectoryError('IN_USE', message);
}

function isRunning({ host, port }: EndpointUrl, holdMs: number): Promise<boolean> {
  const socket = connect({ host, port, timeout: CONNECT_TIMEOUT_MS });
  return new Promise<boolean>((resolve) => {
    socket.on('connect', () => socket.setTimeout(holdMs));
    socket.on('timeout', () => resolve(!socket.connecting));
    socket.on('data', () => resolve(true));
    socket.on('error', () => resolve(false));
    socket.on('end', () => resolve(false));
  }).finally(() => socket.destroy());
}

/** Opens and closes a TCP connection. `refused` means that the host is up, and that no program listens at the URL. */
export async function tryConnection({ host, port }: EndpointUrl): Promise<'accepted' | 'refused' | 'silent'> {
  const socket = connect({ host, port });
  try {
    await once(socket, 'connect', { signal: AbortSignal.timeout(CONNECT_TIMEOUT_MS) });
    return 'accepted';
  } catch (error: unknown) {
    // A host name has one error for each address. Those of an IP version that this machine lacks mean nothing.
    const codes = (error instanceof AggregateError ? error.errors : [error]).map(systemErrorCode);
    const isSilent = codes.includes('ETIMEDOUT') || codes.includes('EHOSTUNREACH');
    return codes.includes('ECONNREFUSED') && !isSilent ? 'refused' : 'silent';
  } finally {
    socket.destroy();
  }
}
