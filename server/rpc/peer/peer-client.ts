/** A grpc-js client for calls to a peer: snapshots, bootstrap RPCs and, with `--grpc-server=grpc-js`, Raft streams. */
import {
  type ChannelCredentials,
  Client,
  connectivityState,
  credentials,
  InterceptingCall,
  type Interceptor,
} from '@grpc/grpc-js';
import { PeerDefinition } from '../../../proto/gen/quorate/internal/peer.ts';
import { abortableTarget } from '../../../common/platform/abortable-target.ts';
import { addressOf, isSecure, parseEndpointUrl } from '../../lib/endpoint-url.ts';
import type { Certificates } from '../../tls/certificates.ts';
import { methodPath } from '../call/registry.ts';
import { DialCredentials, type OnProblem } from '../grpc-js/dial-credentials.ts';

export const EXCHANGE_PATH = methodPath(PeerDefinition, PeerDefinition.methods.exchange);
export const DESCRIBE_PATH = methodPath(PeerDefinition, PeerDefinition.methods.describe);

/** The largest gRPC message a peer may send: a maximum-size batch of Raft messages plus one oversized log entry. */
export const PEER_MESSAGE_BYTES_MAX = 64 * 1024 * 1024;

const PEER_CHANNEL_OPTIONS = {
  'grpc.use_local_subchannel_pool': 1,
  'grpc.max_receive_message_length': PEER_MESSAGE_BYTES_MAX,
  'grpc.max_send_message_length': PEER_MESSAGE_BYTES_MAX,
  'grpc.keepalive_time_ms': 2_000,
  // Long because a ping is queued behind the entries or snapshot in transit, which takes a while on a slow link.
  'grpc.keepalive_timeout_ms': 20_000,
  'grpc.keepalive_permit_without_calls': 1,
  'grpc.initial_reconnect_backoff_ms': 100,
  'grpc.min_reconnect_backoff_ms': 100,
  'grpc.max_reconnect_backoff_ms': 500,
  'grpc.enable_retries': 0,
  // Peers connect directly, even if the environment configures an HTTP proxy.
  'grpc.enable_http_proxy': 0,
} as const;

/** Deadline for name resolution, the TCP connection, and the TLS and HTTP/2 handshakes together. */
const PEER_CONNECT_TIMEOUT_MS = 5_000;

/** A client that fails its calls when it cannot connect in time, and whose `close` destroys its sockets. */
class PeerClient extends Client {
  readonly #sockets: AbortController;
  readonly #connectTimer: NodeJS.Timeout;

  constructor(address: string, channelCredentials: ChannelCredentials, sockets = new AbortController()) {
    const { target, options } = abortableTarget(`dns:${address}`, sockets.signal);
    let isLate = false;
    // Report a connect timeout as such. grpc-js would report only that the channel was closed.
    const explainTimeout: Interceptor = (call, nextCall) =>
      new InterceptingCall(nextCall(call), {
        start: (metadata, _, start) =>
          start(metadata, {
            onReceiveStatus: (status, next) =>
              next(isLate ? { ...status, details: `no connection within ${PEER_CONNECT_TIMEOUT_MS} ms` } : status),
          }),
      });
    super(target, channelCredentials, { ...PEER_CHANNEL_OPTIONS, ...options, interceptors: [explainTimeout] });
    this.#sockets = sockets;
    // Use a timer for the connect timeout. After `close`, grpc-js's waitForReady would resolve the name again.
    this.#connectTimer = setTimeout(() => {
      if (this.getChannel().getConnectivityState(false) === connectivityState.READY) return;
      isLate = true;
      this.close();
    }, PEER_CONNECT_TIMEOUT_MS);
  }

  override close(): void {
    if (this.#sockets.signal.aborted) return;
    clearTimeout(this.#connectTimer);
    this.#sockets.abort();
    super.close();
  }
}

/** A member's peer URL, and the certificates for connecting to it. */
export interface PeerTarget {
  readonly url: string;
  /** The IP address to dial instead of resolving the host name of `url`. TLS still verifies that name. */
  readonly ip?: string | undefined;
  readonly certificates: Certificates | undefined;
}

/** Returns a client for a member. The caller must close it. */
export function peerClient({ url, ip, certificates }: PeerTarget, onTlsProblem?: OnProblem): Client {
  const endpoint = parseEndpointUrl(url);
  const channelCredentials = isSecure(endpoint)
    ? new DialCredentials(endpoint.host, certificates?.dialOptions ?? {}, onTlsProblem)
    : credentials.createInsecure();
  return new PeerClient(addressOf({ host: ip ?? endpoint.host, port: endpoint.port }), channelCredentials);
}
