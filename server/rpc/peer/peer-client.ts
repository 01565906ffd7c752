/** A connection of grpc-js to another member, for what is said only now and then. */
import { type ChannelCredentials, Client, credentials, InterceptingCall, type Interceptor } from '@grpc/grpc-js';
import { addressOf, isSecure, parseEndpointUrl } from '../../lib/endpoint-url.js';
import type { Certificates } from '../../tls/certificates.js';
import { DialCredentials } from '../grpc-js/dial-credentials.js';
import { abortableTarget } from './abortable-target.js';
import { PEER_CHANNEL_OPTIONS } from './peer-link.js';

/** Deadline for name resolution, the TCP connection, and the TLS and HTTP/2 handshakes together. */
const PEER_CONNECT_TIMEOUT_MS = 5_000;

/** A client for one call. It fails the call when it cannot connect in time, and `close` destroys its sockets. */
class PeerClient extends Client {
  readonly #sockets: AbortController;

  constructor(address: string, channelCredentials: ChannelCredentials, sockets = new AbortController()) {
    const { target, options } = abortableTarget(address, sockets.signal);
    let isLate = false;
    // Without this, grpc-js reports only that the channel was closed.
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
    this.waitForReady(Date.now() + PEER_CONNECT_TIMEOUT_MS, (error) => {
      if (error === undefined || sockets.signal.aborted) return;
      isLate = true;
      this.close();
    });
  }

  override close(): void {
    if (this.#sockets.signal.aborted) return;
    this.#sockets.abort();
    super.close();
  }
}

/** `url`: where the member listens for the others. */
export function peerClient(url: string, certificates: Certificates | undefined): Client {
  const endpoint = parseEndpointUrl(url);
  const means = isSecure(endpoint)
    ? new DialCredentials(endpoint.host, certificates?.dialOptions ?? {})
    : credentials.createInsecure();
  return new PeerClient(addressOf(endpoint), means);
}
